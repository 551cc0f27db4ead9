package stream

import (
	"bytes"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math/big"
	"slices"
	"time"

	"github.com/openclaw/edge/gossip"
)

var (
	errUnknownKey = errors.New("the peer uses an unknown gossip key")
	errPlaintext  = errors.New("the peer sends plaintext, but gossip.encryption is require")
)

// sendingKey returns the key for connections that this node opens, or nil for plaintext.
func sendingKey(cfg gossip.Config) []byte {
	if len(cfg.Keys) == 0 || cfg.Encryption == gossip.Accept {
		return nil
	}
	return cfg.Keys[0]
}

// acceptsKey reports whether peers may use a key, or plaintext if it is nil.
func acceptsKey(cfg gossip.Config, key []byte) bool {
	if key == nil {
		return len(cfg.Keys) == 0 || cfg.Encryption != gossip.Require
	}
	return slices.ContainsFunc(cfg.Keys, func(k []byte) bool { return bytes.Equal(k, key) })
}

func (c *conn) secureClient(cfg gossip.Config) error {
	c.key = sendingKey(cfg)
	if c.key == nil {
		_, err := c.Write([]byte{modePlain})
		return err
	}
	config, err := tlsConfig(cfg.Cluster, c.key)
	if err != nil {
		return err
	}
	if _, err := c.Write([]byte{modeTLS}); err != nil {
		return err
	}
	client := tls.Client(c, config)
	c.rw = client
	return client.HandshakeContext(c.ctx)
}

func (c *conn) secureServer(cfg gossip.Config) error {
	var mode [1]byte
	_, err := io.ReadFull(c, mode[:])
	switch {
	case err != nil:
		return err
	case mode[0] == modePlain && acceptsKey(cfg, nil):
		return nil
	case mode[0] == modePlain:
		return errPlaintext
	case mode[0] != modeTLS:
		return errMalformed
	}
	selectKey := func(client *tls.ClientHelloInfo) (*tls.Config, error) {
		for _, key := range cfg.Keys {
			if serverName(cfg.Cluster, key) == client.ServerName {
				c.key = key
				return tlsConfig(cfg.Cluster, key)
			}
		}
		return nil, errUnknownKey
	}
	server := tls.Server(c, &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: selectKey})
	c.rw = server
	return server.HandshakeContext(c.ctx)
}

// derive derives 32 bytes from a gossip key with HKDF. The results are independent for each
// purpose, cluster and key.
func derive(purpose, cluster string, key []byte) []byte {
	b, err := hkdf.Key(sha256.New, key, []byte(cluster), "openclaw-edge stream "+purpose, ed25519.SeedSize)
	if err != nil {
		panic(err) // only for lengths that gossip.CheckKey refuses
	}
	return b
}

// serverName returns the TLS server name that identifies a gossip key without revealing it.
func serverName(cluster string, key []byte) string {
	return fmt.Sprintf("%x.invalid", derive("name", cluster, key)[:16])
}

// tlsConfig returns the TLS config for both client and server. Both derive the same private key
// from the gossip key, and trust only that key. Certificate dates are not checked, so clock errors
// do not matter.
func tlsConfig(cluster string, key []byte) (*tls.Config, error) {
	private := ed25519.NewKeyFromSeed(derive("certificate", cluster, key))
	name, epoch := serverName(cluster, key), time.Unix(0, 0)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{name}, NotBefore: epoch, NotAfter: epoch.Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		return nil, err
	}
	// Another Go release may encode the certificate differently, so only its public key is compared.
	verify := func(state tls.ConnectionState) error {
		public := private.Public().(ed25519.PublicKey)
		if len(state.PeerCertificates) == 0 || !public.Equal(state.PeerCertificates[0].PublicKey) {
			return errUnknownKey
		}
		return nil
	}
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		ServerName:             name,
		Certificates:           []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}},
		ClientAuth:             tls.RequireAnyClientCert,
		InsecureSkipVerify:     true, // VerifyConnection pins the key instead
		VerifyConnection:       verify,
		SessionTicketsDisabled: true,
	}, nil
}
