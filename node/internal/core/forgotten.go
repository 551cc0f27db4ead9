package core

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/storage"
	"github.com/openclaw/edge/node/internal/strict/raftlog"
)

// forgotten moves this node's saved state aside after the cluster has removed the node, so that its
// next start joins as a new node.
func (n *Node) forgotten() error {
	if n.cfg.DataDir == "" {
		return errors.New("node: this node was removed from the cluster (by POST /-/forget, or after 35 days as a former member); restart it to join as a new node")
	}
	file := n.cfg.DataFile
	err := errors.Join(
		renameAside(file("roster"), file("clock"), file("term"), file(storage.VotesFile), file(storage.RecordFile)),
		moveAside(file(logDir), raftlog.Files),
		moveAside(file(storage.SnapshotDir), snapshotFiles),
		moveAside(file(journalDir), durable.Files),
		renameAside(file(logDir+raftlog.ManifestSuffix), file(journalDir+durable.ManifestSuffix)), // last, because Files reads them
	)
	if err != nil {
		n.log.Error("cannot move the saved state aside", "err", err)
	}
	return errors.New("node: this node was removed from the cluster (by POST /-/forget, or after 35 days as a former member) and its saved state was moved aside in the data directory; restart it to join as a new node")
}

// renameAside appends .forgotten to the names of those files that exist.
func renameAside(paths ...string) (err error) {
	for _, path := range paths {
		if failed := os.Rename(path, path+gossip.FormerRoster); !errors.Is(failed, fs.ErrNotExist) {
			err = errors.Join(err, failed)
		}
	}
	return err
}

// moveAside moves the node's files from dir to dir.forgotten, where they replace those of an
// earlier removal. The function own returns their paths. Other files stay where they are.
func moveAside(dir string, own func(dir string) ([]string, error)) error {
	aside := dir + gossip.FormerRoster
	if _, err := os.Readlink(aside); err == nil {
		os.Remove(aside) // older releases renamed dir even if it was a link, and its target may be in use again
	}
	earlier, _ := own(aside)
	for _, path := range earlier {
		os.Remove(path)
	}
	paths, err := own(dir)
	for _, path := range paths {
		_ = os.Mkdir(aside, 0o700) // the rename fails if it is missing
		if os.Rename(path, filepath.Join(aside, filepath.Base(path))) != nil {
			err = errors.Join(err, renameAside(path)) // dir may be on another file system
		}
	}
	return err
}

// snapshotFiles returns the paths of the files in which a disk.Store keeps segments. Their keys
// contain colons, which the store escapes.
func snapshotFiles(dir string) (paths []string, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if isSegment, _ := filepath.Match("*%3A*.value", e.Name()); isSegment {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths, err
}
