package server

import (
	"encoding/json"
	"fmt"
	"path/filepath"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/storage"
	"github.com/openclaw/edge/persist/datafile"
)

const addressesFile = "addresses.json"

// checkWritable returns an error if files cannot be created in dir, unless its disk is full or
// read-only.
func checkWritable(dir string) error {
	if dir == "" {
		return nil
	}
	path := filepath.Join(dir, "write-check")
	switch err := datafile.Write(path, nil, 0o600); {
	case err == nil:
		storage.RemoveFile(path)
	case !storage.IsDiskUnavailable(err):
		return fmt.Errorf("data directory: %w; run as the user who owns it, or choose another with --data-dir", err)
	}
	return nil
}

// writeAddresses puts the file in place whole: a program that polls for it never reads half of it.
// If the disk is full or read-only, the node offers the content on a socket instead, until stop is
// called. stop is never nil.
func writeAddresses(dir string, a config.Addresses, certs *certificates) (stop func(), err error) {
	if dir == "" {
		return func() {}, nil
	}
	b, err := json.Marshal(struct {
		config.Addresses
		tlsIdentity
	}{a, certs.identity()})
	if err != nil {
		return func() {}, err
	}
	if err = datafile.Write(filepath.Join(dir, addressesFile), append(b, '\n'), 0o644); err == nil {
		return func() {}, nil
	}
	stop, socketErr := serveAddresses(dir, b)
	if socketErr != nil {
		return func() {}, fmt.Errorf("data directory: %w; %w", err, socketErr)
	}
	return stop, fmt.Errorf("data directory: %w", err)
}

// forgetAddresses removes the file, so that nobody talks to a node that is gone.
func forgetAddresses(dir string) {
	if dir != "" {
		storage.RemoveFile(filepath.Join(dir, addressesFile))
	}
}
