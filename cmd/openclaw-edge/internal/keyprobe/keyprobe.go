// Package keyprobe asks a running node whether it could gossip with a node that has certain keys.
//
// It sends memberlist's TCP ping, which every release answers, and which changes no membership.
// The library sends that only to members, so the message is built here:
//
//	label header │ 10 │ length, 4 bytes │ 1 │ nonce, 12 bytes │ AES-GCM of the message
//
// The response has the same form, without the label header.
package keyprobe

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"
)

// A Result is what a node has done with the ping.
type Result string

// The results.
const (
	Accepts Result = "accepts" // each side can decrypt what the other sends
	Rejects Result = "rejects" // also if it has another cluster name
	Silent  Result = "silent"
)

const (
	timeout     = 3 * time.Second
	sealed      = 10 // memberlist's type of an encrypted stream
	version     = 1  // of its encryption
	headerBytes = 5
	maxResponse = 4096

	ping = "\x00\x81\xa5SeqNo\x01" // its type, and the MessagePack of its sequence number
	ack  = 2
)

// Ask pings an address with the first of the keys, of which there must be at least one.
func Ask(ctx context.Context, address, cluster string, keys [][]byte) Result {
	conn, err := (&net.Dialer{Timeout: timeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return Silent
	}
	defer conn.Close()
	response, err := exchange(conn, cluster, keys[0])
	if len(response) == 0 && errors.Is(err, os.ErrDeadlineExceeded) {
		return Silent
	}
	if len(response) > 0 && response[0] == ack { // with encryption: accept, it decrypts but does not encrypt
		return Accepts
	}
	for _, key := range keys {
		if message := open(key, cluster, response); len(message) > 0 && message[0] == ack {
			return Accepts
		}
	}
	return Rejects
}

func exchange(conn net.Conn, cluster string, key []byte) ([]byte, error) {
	gcm, err := newGCM(key)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(conn.SetDeadline(time.Now().Add(timeout)), memberlist.AddLabelHeaderToStream(conn, cluster)); err != nil {
		return nil, err
	}
	header := binary.BigEndian.AppendUint32([]byte{sealed}, uint32(1+len(ping)+gcm.Overhead()))
	body := gcm.Seal(nil, nil, []byte(ping), slices.Concat(header, []byte(cluster)))
	if _, err := conn.Write(slices.Concat(header, []byte{version}, body)); err != nil {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(conn, maxResponse))
}

// open returns the message in a response, or nil.
func open(key []byte, cluster string, response []byte) []byte {
	gcm, err := newGCM(key)
	if err != nil || len(response) <= headerBytes {
		return nil
	}
	message, _ := gcm.Open(nil, nil, response[headerBytes+1:], slices.Concat(response[:headerBytes], []byte(cluster)))
	return message
}

func newGCM(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
