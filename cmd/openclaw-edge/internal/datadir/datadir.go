// Package datadir finds the data directory of a node that has a config file but no --data-dir, so
// that the same command has the same data in every working directory.
//
// A first start uses ./openclaw-data, and records that in a file under the user's state directory.
// The record is not beside the config, which may be on a read-only disk or in version control.
package datadir

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/user"
	"path/filepath"

	"github.com/openclaw/edge/persist/datafile"
)

// Name is the data directory of a first start, in its working directory.
const Name = "openclaw-data"

// A Node identifies a node on this machine.
type Node struct {
	Config string // the path of its config file
	Name   string // --node, because several nodes can share a file; may be empty
}

// Find returns the node's data directory, which need not exist yet. It changes nothing.
func (n Node) Find() (string, error) {
	record, _ := n.record() // Prepare reports the error
	recorded := read(record)
	switch {
	case isDir(recorded) && isDir(Name) && !isSame(recorded, Name):
		here, _ := filepath.Abs(Name) // it is only shown
		return "", fmt.Errorf("the node of %s last used the data directory %s, but there is also %s; always pass --data-dir, or rename the one that is not this node's",
			n.Config, recorded, here)
	case isDir(Name):
		return Name, nil
	case recorded != "" && !isDir(filepath.Dir(recorded)): // deleting only the directory itself is how a user starts over
		return "", fmt.Errorf("the node of %s last used the data directory %s, which is missing; mount it, pass --data-dir, or delete %s to start without that data",
			n.Config, recorded, record)
	case recorded != "":
		return recorded, nil
	case isDir(n.beside()):
		return n.beside(), nil
	}
	return Name, nil
}

// beside returns the directory that a node without a record looks for, as after a start by another
// user. It is "" for a node that may share its config file.
func (n Node) beside() string {
	if n.Name != "" {
		return ""
	}
	return filepath.Join(filepath.Dir(n.Config), Name)
}

// Prepare fails if the directory that Find has returned is new, and a later start could not find it.
func (n Node) Prepare(dir string) error {
	if isDir(dir) || n.Name == "" && isSame(".", filepath.Dir(n.Config)) {
		return nil
	}
	if _, err := n.makeRecord(); err != nil {
		return fmt.Errorf("cannot record where this node keeps its data, so a start in another directory would not find it: %w; pass --data-dir", err)
	}
	return nil
}

// Remember records the directory of a node that has started. One that fails to start may have been
// given the directory of another node.
func (n Node) Remember(dir string) error {
	record, err := n.makeRecord()
	if err != nil {
		return err
	}
	dir, err = filepath.Abs(dir)
	if err != nil || read(record) == dir {
		return err
	}
	return datafile.Write(record, []byte(dir), 0o600)
}

// Known returns the recorded directories of this user's nodes.
func Known() (dirs []string) {
	home, err := recordDir()
	if err != nil {
		return nil
	}
	records, _ := os.ReadDir(home) // it is missing before the first start
	for _, record := range records {
		if dir := read(filepath.Join(home, record.Name())); dir != "" {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// makeRecord is like record, but also creates the file's directory.
func (n Node) makeRecord() (string, error) {
	record, err := n.record()
	if err != nil {
		return "", err
	}
	return record, os.MkdirAll(filepath.Dir(record), 0o700)
}

// record returns the path of the file that names the node's directory.
func (n Node) record() (string, error) {
	home, err := recordDir()
	if err != nil {
		return "", err
	}
	config, err := filepath.Abs(n.Config)
	id := sha256.Sum256([]byte(config + "\x00" + n.Name))
	return filepath.Join(home, fmt.Sprintf("%x", id[:16])), err
}

func recordDir() (string, error) {
	if state := os.Getenv("XDG_STATE_HOME"); filepath.IsAbs(state) {
		return filepath.Join(state, "openclaw-edge"), nil
	}
	home, err := os.UserHomeDir()
	if err != nil { // supervisors and scripts often pass no HOME
		account, err := user.Current()
		if err != nil {
			return "", err
		}
		home = account.HomeDir
	}
	return filepath.Join(home, ".local", "state", "openclaw-edge"), nil
}

// read returns the directory that a record names, or "" if there is no record.
func read(record string) string {
	dir, _ := os.ReadFile(record)
	return string(dir)
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

func isSame(a, b string) bool {
	one, errA := os.Stat(a)
	other, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(one, other)
}
