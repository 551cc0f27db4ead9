package gossip

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/memberlist"
)

// exampleKey used to appear in the documentation, and users copied it from there, so CheckKey
// rejects it.
const exampleKey = "0123456789abcdef0123456789abcdef"

// CheckKey returns an error if k is not a usable encryption key.
func CheckKey(k []byte) error {
	if string(k) == exampleKey {
		return errors.New("this key is a public example from the documentation; generate your own with `openclaw-edge keygen`")
	}
	if memberlist.ValidateKey(k) != nil {
		return fmt.Errorf("the key is %d bytes long, but must be 16, 24 or 32; generate one with `openclaw-edge keygen`", len(k))
	}
	return nil
}

// SetKeys replaces the keys: the first one encrypts from now on, all decrypt. To rotate keys
// without losing a packet, first add the new key behind the old one on all nodes, then put it
// first, then remove the old one. Encryption itself is switched on or off by restarts: see Encryption.
func (g *Gossip) SetKeys(keys [][]byte) error {
	g.keysMu.Lock()
	defer g.keysMu.Unlock()
	if (len(keys) > 0) != (g.keyring != nil) {
		return errors.New("gossip: keys: enabling or disabling encryption requires a restart")
	}
	for _, k := range keys {
		if err := CheckKey(k); err != nil {
			return fmt.Errorf("gossip: keys: %w", err)
		}
	}
	return setKeys(g.keyring, keys)
}

// setKeys replaces the keys in ring, and makes keys[0] the primary key.
//
// Unless it removes the last key, memberlist's RemoveKey shifts keys in an array that other
// goroutines read. So setKeys first moves the keys that stay to the front, and then removes the
// others from the end. If no key is removed, only keys[0] is ever made primary, because peers may
// not have the other keys yet.
func setKeys(ring *memberlist.Keyring, keys [][]byte) error {
	for _, k := range keys {
		if err := ring.AddKey(k); err != nil {
			return err
		}
	}
	stays := func(k []byte) bool {
		return slices.ContainsFunc(keys, func(o []byte) bool { return bytes.Equal(o, k) })
	}
	front := keys
	if !slices.ContainsFunc(ring.GetKeys(), func(k []byte) bool { return !stays(k) }) {
		front = keys[:1]
	}
	for _, k := range slices.Backward(front) {
		if err := ring.UseKey(k); err != nil {
			return err
		}
	}
	for _, k := range slices.Backward(ring.GetKeys()) {
		if stays(k) {
			break
		}
		if err := ring.RemoveKey(k); err != nil {
			return err
		}
	}
	return nil
}
