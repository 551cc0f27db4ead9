package ctl

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/openclaw/edge/cmd/cli"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/persist/datafile"
)

type backupCmd struct {
	File string `arg:"" help:"File to write, or - for standard output. An existing file is replaced only when the backup is complete."`

	Partial bool `help:"Back up even if the node lacks a majority of the voters, a store or a damaged file."`
}

func (*backupCmd) Help() string {
	return `The backup contains usage, plans, blocks, overrides, top-ups, reservations and ratings, but not the config. Every node holds the
data of the whole cluster, and keeps serving requests during the backup. The file identifies your customers, so it is
created with mode 0600.

The node first catches up with the other members. A majority is enough: the command and the file then name those that it lacks.

With -, messages and the result of -o json go to standard error. Check the exit code: it is 1 if the output is incomplete.`
}

func (*backupCmd) Examples() string {
	return `openclaw-edge backup edge.backup
openclaw-edge backup - > edge.backup`
}

func (c *backupCmd) Run(s *session) error {
	write, where := c.writeFile, c.File
	if c.File == "-" {
		write, where = c.stream, "standard output"
	}
	size, err := write(s)
	if err != nil {
		return err
	}
	if s.json {
		result := map[string]any{"file": c.File, "bytes": size}
		if s.lacks != "" {
			result["lacks"] = s.lacks
		}
		return json.NewEncoder(s.out).Encode(result)
	}
	s.say("backed up to %s: %s", where, fileSize(size))
	return nil
}

// stream writes a backup to standard output, and redirects all other output of the session to
// standard error.
func (c *backupCmd) stream(s *session) (int64, error) {
	out := s.out
	s.out = s.errs
	if isTerminal(out) {
		return 0, usageError{errors.New("a backup is binary, and standard output is a terminal; redirect it to a file, and omit -t from kubectl exec or docker exec")}
	}
	signal.Ignore(syscall.SIGPIPE) // a closed pipe would end the process without a message
	size, err := c.download(s, out)
	if err != nil {
		return 0, fmt.Errorf("the backup on standard output is incomplete: %w", err)
	}
	return size, nil
}

func (c *backupCmd) writeFile(s *session) (int64, error) {
	// Renaming a temporary file over a device such as /dev/stdout would replace the device, or the
	// link to it.
	if info, err := os.Lstat(c.File); err == nil && !info.Mode().IsRegular() {
		return 0, usageError{fmt.Errorf("%s is not a regular file; give a file name such as edge.backup, or - for standard output", c.File)}
	}
	dir := filepath.Dir(c.File)
	tmp, err := os.CreateTemp(dir, "."+filepath.Base(c.File)+".*") // with mode 0600
	if err != nil {
		return 0, fmt.Errorf("cannot write to %s: %w", dir, errors.Unwrap(err))
	}
	size, err := c.download(s, tmp)
	if err := datafile.Commit(tmp, c.File, err); err != nil {
		return 0, fmt.Errorf("%s was not written: %w", c.File, err)
	}
	if err := datafile.SyncDir(dir); err != nil && !errors.Is(err, os.ErrPermission) { // a directory can be writable without being readable
		return 0, fmt.Errorf("%s may not survive a power failure: %w; check the disk and repeat the backup", c.File, err)
	}
	return size, nil
}

// download writes a backup to out, and verifies it on the way. It syncs a regular file,
// because some file systems report a full disk only then.
func (c *backupCmd) download(s *session, out io.Writer) (int64, error) {
	path := "/-/backup"
	if c.Partial {
		path += "?partial=true"
	}
	sum := newChecksum()
	size, err := s.download(path, io.MultiWriter(out, sum))
	if err != nil {
		return 0, err
	}
	if !sum.matches() {
		return 0, errors.New("the download is incomplete or damaged: its checksum does not match; check the node's log")
	}
	if file := cli.File(out); file != nil {
		if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
			return size, file.Sync()
		}
	}
	return size, nil
}

// download writes the file that a node serves at a path.
func (s *session) download(path string, out io.Writer) (size int64, err error) {
	ctx, received, cancel := s.startTransfer()
	defer cancel()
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
	size, err = io.Copy(io.MultiWriter(out, received), resp.Body)
	if err != nil && !errors.As(err, new(*os.PathError)) {
		err = fmt.Errorf("the download was interrupted after %s: %w", fileSize(size), s.unreachable(orTimeout(ctx, err)))
	}
	return size, err
}

// checksum checks that what is written to it ends with the SHA-256 of all that precedes it, as
// every backup does.
type checksum struct {
	sum  hash.Hash
	tail []byte // the last bytes, which sum has not seen
}

func newChecksum() *checksum { return &checksum{sum: sha256.New()} }

func (c *checksum) Write(p []byte) (int, error) {
	c.tail = append(c.tail, p...)
	n := max(0, len(c.tail)-sha256.Size)
	c.sum.Write(c.tail[:n])
	c.tail = slices.Delete(c.tail, 0, n)
	return len(p), nil
}

func (c *checksum) matches() bool { return bytes.Equal(c.sum.Sum(nil), c.tail) }

// checkLargeBackup verifies a large file before it is sent, because a node notices a wrong checksum
// only when it holds the whole file in memory. It leaves all other files to the node, whose errors
// are more specific.
func checkLargeBackup(path string) error {
	const large = 16 << 20
	if info, err := os.Stat(path); path != "-" && err == nil && info.Mode().IsRegular() && info.Size() > large {
		file, err := os.Open(path)
		if err != nil {
			return errors.Unwrap(err)
		}
		defer func() { _ = file.Close() }()
		sum := newChecksum()
		if _, err := io.Copy(sum, file); err != nil {
			return err
		}
		if !sum.matches() {
			return errors.New("the file is truncated, damaged or not a backup: its checksum does not match; if it is compressed, decompress it first; nothing was changed")
		}
	}
	return nil
}

type restoreCmd struct {
	File string `arg:"" help:"File written by \"openclaw-edge backup\", or - for standard input."`

	Merge bool `help:"Allow a cluster that already has usage or customers, also from an earlier restore."`
	confirmFlag
}

func (*restoreCmd) Help() string {
	return `The backup may come from another cluster with the same limits. With --merge, that cluster's quota usage is added, changes that are newer than the backup
are kept, and restoring the same file twice has no further effect. The node verifies the whole file first, so a damaged backup changes nothing.`
}

func (*restoreCmd) Examples() string {
	return `openclaw-edge restore edge.backup
openclaw-edge restore - < edge.backup`
}

func (c *restoreCmd) Run(s *session) error {
	s.confirm = c.Confirm
	if c.File == "-" && isTerminal(os.Stdin) {
		return usageError{errors.New("a backup is binary, and standard input is a terminal; redirect it from a file, and omit -t from kubectl exec or docker exec")}
	}
	if err := checkLargeBackup(c.File); err != nil {
		return fmt.Errorf("%s: %w", c.File, err)
	}
	path := "/-/restore"
	if c.Merge {
		path += "?merge=true"
	}
	var got api.Restored
	if err := s.upload(path, c.File, &got); err != nil {
		return err
	}
	where := "stored on this node and replicating to the others"
	if !got.Stored {
		where = "in memory only, because this node has no storage"
	}
	s.say("restored the backup of cluster %s from %s, with %s; %s",
		name(got.Cluster), got.Time.Local().Format(time.RFC3339), Plural(got.Buckets, "bucket"), where)
	if got.Lacks != "" {
		s.warn("the backup may be incomplete; %s noted in it: %s", name(got.Node), got.Lacks)
	}
	var unknown, dropped error
	if len(got.UnknownLimits) > 0 {
		unknown = fmt.Errorf("the backup contains limits, plans or keys that are not in the config, or have another window or key there: %s\n"+
			"Their data is not in effect; define them as in the backup's cluster, and restore again with --merge", strings.Join(got.UnknownLimits, ", "))
	}
	if got.Dropped > 0 {
		dropped = fmt.Errorf("the node dropped %s during the restore; see its log for the reason\nIf a limit has reached max_buckets, increase that setting and restore again with --merge", Plural(got.Dropped, "item"))
	}
	return errors.Join(unknown, dropped)
}
