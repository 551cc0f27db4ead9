package ctl

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
)

type keygenCmd struct{}

func (*keygenCmd) Help() string {
	return `The key is 32 random bytes in base64. Copy the same key file to every node, and name it in the config:

    gossip: {keys_file: gossip.key}

The file holds one key per line. The first key encrypts, and all keys decrypt. To rotate keys, append the new key, then move it to the
first line, then remove the old key. Reload all nodes after each step.

To enable encryption on a running cluster, do three rolling restarts, one with each of these settings:

    gossip: {keys_file: gossip.key, encryption: accept}
    gossip: {keys_file: gossip.key, encryption: send}
    gossip: {keys_file: gossip.key}

A node that gossips on a non-loopback address needs --insecure until it has a key.`
}

func (*keygenCmd) Examples() string {
	return `openclaw-edge keygen > gossip.key`
}

func (*keygenCmd) Run(s *session) error {
	var key [32]byte
	rand.Read(key[:]) // never fails
	text := base64.StdEncoding.EncodeToString(key[:])
	if s.json {
		s.raw(fmt.Appendf(nil, `{"key":%q}`, text))
	}
	s.say("%s", text)
	return nil
}
