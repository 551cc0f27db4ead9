package ctl

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/persist/datafile"
)

type backupCmd struct {
	File string `arg:"" help:"File to write. An existing file is replaced only when the backup is complete."`
}

func (*backupCmd) Help() string {
	return `The backup contains usage, plans, blocks, overrides, top-ups, reservations and ratings, but not the config. Every node holds the
data of the whole cluster, and keeps serving requests during the backup. The file identifies your customers, so it is
created with mode 0600.`
}

func (*backupCmd) Examples() string {
	return `openclaw-edge backup edge.backup`
}

func (c *backupCmd) Run(s *session) error {
	// Write directly to anything but a regular file. Renaming a temporary file over a device such as /dev/stdout would replace the device, or the link
	// to it.
	if info, err := os.Lstat(c.File); c.File == "-" || err == nil && !info.Mode().IsRegular() {
		return usageError{fmt.Errorf("%s is not a regular file; give a file name such as edge.backup", c.File)}
	}
	dir := filepath.Dir(c.File)
	tmp, err := os.CreateTemp(dir, "."+filepath.Base(c.File)+".*") // with mode 0600
	if err != nil {
		return fmt.Errorf("cannot write to %s: %w", dir, errors.Unwrap(err))
	}
	defer os.Remove(tmp.Name())
	size, err := s.download("/-/backup", tmp)
	if err == nil {
		err = verifyChecksum(tmp, size)
	}
	if errors.Is(err, errChecksum) {
		err = fmt.Errorf("the download is incomplete or damaged: %w; check the node's log", err)
	}
	if err == nil {
		err = tmp.Sync()
	}
	if err = errors.Join(err, tmp.Close()); err == nil {
		err = os.Rename(tmp.Name(), c.File)
	}
	if err != nil {
		return fmt.Errorf("%s was not written: %w", c.File, err)
	}
	if err := datafile.SyncDir(dir); err != nil && !errors.Is(err, os.ErrPermission) { // a directory can be writable without being readable
		return fmt.Errorf("%s may not survive a power failure: %w; check the disk and repeat the backup", c.File, err)
	}
	if s.json {
		return json.NewEncoder(s.out).Encode(map[string]any{"file": c.File, "bytes": size})
	}
	s.say("backed up to %s: %s", c.File, fileSize(size))
	return nil
}

// download writes the file that a node serves at a path.
func (s *session) download(path string, out io.Writer) (size int64, err error) {
	s.timeout = max(s.timeout, bulkTimeout)
	ctx, cancel := context.WithTimeout(s.ctx, s.timeout)
	defer cancel()
	var received byteCount
	stop := s.progress(func() string { return "received " + fileSize(received.Load()) })
	defer stop()
	req := request{method: "GET", path: path}
	resp, err := s.send(ctx, req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		stop()
		status, body, err := s.receive(req, resp)
		if _, err := s.decode(status, body, err, new(any)); err != nil {
			return 0, err
		}
		return 0, fmt.Errorf("%s returned %s", s.base, resp.Status)
	}
	size, err = io.Copy(io.MultiWriter(out, &received), resp.Body)
	if err != nil && !errors.As(err, new(*os.PathError)) {
		err = fmt.Errorf("the download was interrupted after %s: %w", fileSize(size), s.unreachable(err))
	}
	return size, err
}

// verifyChecksum checks that a file ends with the SHA-256 of all that precedes it, as every backup does.
func verifyChecksum(file io.ReaderAt, size int64) error {
	sum, want := sha256.New(), make([]byte, sha256.Size)
	if size > sha256.Size {
		if _, err := io.Copy(sum, io.NewSectionReader(file, 0, size-sha256.Size)); err != nil {
			return err
		}
		if _, err := file.ReadAt(want, size-sha256.Size); err != nil {
			return err
		}
	}
	if !bytes.Equal(sum.Sum(nil), want) {
		return errChecksum
	}
	return nil
}

var errChecksum = errors.New("its checksum does not match")

// checkLargeBackup verifies a large file before it is sent, because a node notices a wrong checksum only when it holds the whole file in memory.
// It leaves all other files to the node, whose errors are more specific.
func checkLargeBackup(path string) error {
	const large = 16 << 20
	if info, err := os.Stat(path); path != "-" && err == nil && info.Mode().IsRegular() && info.Size() > large {
		file, err := os.Open(path)
		if err != nil {
			return errors.Unwrap(err)
		}
		defer func() { _ = file.Close() }()
		if err = verifyChecksum(file, info.Size()); errors.Is(err, errChecksum) {
			return fmt.Errorf("the file is truncated, damaged or not a backup: %w; if it is compressed, decompress it first; nothing was changed", err)
		}
		return err
	}
	return nil
}

type restoreCmd struct {
	File string `arg:"" help:"File written by \"openclaw-edge backup\", or - for standard input."`

	Merge bool `help:"Allow a cluster that already has usage or customers, also from an earlier restore."`
}

func (*restoreCmd) Help() string {
	return `The backup may come from another cluster with the same limits. With --merge, that cluster's quota usage is added, changes that are newer than the backup
are kept, and restoring the same file twice has no further effect. The node verifies the whole file first, so a damaged backup changes nothing.`
}

func (*restoreCmd) Examples() string {
	return `openclaw-edge restore edge.backup`
}

func (c *restoreCmd) Run(s *session) error {
	if err := checkLargeBackup(c.File); err != nil {
		return fmt.Errorf("%s: %w", c.File, err)
	}
	path, err := c.path(s)
	if err != nil {
		return err
	}
	var got api.Restored
	if err := s.upload(path, c.File, &got); err != nil {
		return err
	}
	where := "stored on this node and replicating to the others"
	if !got.Stored {
		where = "in memory only, because this node has no storage"
	}
	s.say("restored the backup of cluster %s from %s, with %s; %s", name(got.Cluster), got.Time.Local().Format(time.RFC3339), Plural(got.Buckets, "bucket"), where)
	if len(got.UnknownLimits) > 0 {
		s.warn("the backup contains limits that are not in the config: %s; add them and restore again with --merge", strings.Join(got.UnknownLimits, ", "))
	}
	if got.Dropped > 0 {
		return fmt.Errorf("the node dropped %s during the restore; see its log for the reason\nIf a limit has reached max_buckets, increase that setting and restore again with --merge", Plural(got.Dropped, "item"))
	}
	return nil
}

// path adds the parameter merge only for a node that needs it. Older nodes reject it, and standard input cannot be sent a second time.
func (c *restoreCmd) path(s *session) (string, error) {
	if !c.Merge {
		return "/-/restore", nil
	}
	limits, err := fetchLimits(s)
	if limits.CompatibilityLevel < 2 {
		return "/-/restore", err
	}
	return "/-/restore?merge=true", nil
}
