package jwt

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/settings/jwks"
	"github.com/openclaw/edge/persist/datafile"
)

// source is a URL that supplies keys: jwks_url, or the discovery document of an issuer.
type source struct {
	url     string   // may contain a credential
	issuer  string   // the issuer that is discovered, and the only one that its keys vouch for; "" for jwks_url
	issuers []string // the issuers that the config gives for it, sorted

	fetched       // its last good keys
	err     error // why the last fetch failed
}

// fetched is a downloaded key set. The zero value has no keys. Its exported fields are saved in the
// data directory.
type fetched struct {
	URLHash string          `json:"url_sha256,omitzero"` // hashed because the URL may contain a credential
	Issuers []string        `json:"issuers,omitzero"`
	At      time.Time       `json:"fetched_at,omitzero"`
	Set     json.RawMessage `json:"key_set,omitzero"`

	keys []jwks.Key
}

// sourcesOf returns the sources of a config, without keys.
func sourcesOf(cfg *config.JWT) (all []source) {
	switch {
	case cfg.KeysURL != "":
		return []source{{url: string(cfg.KeysURL), issuers: slices.Sorted(slices.Values(cfg.Issuers))}}
	case cfg.KeysFile != "" || len(cfg.Secrets) > 0 || cfg.VerifiedByGateway:
		return nil
	}
	for _, issuer := range cfg.Issuers {
		base := strings.TrimSuffix(strings.Replace(issuer, jwks.TenantID, "common", 1), "/")
		all = append(all, source{url: base + "/.well-known/openid-configuration", issuer: issuer, issuers: []string{issuer}})
	}
	return all
}

func hashOf(url string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(url))) }

// inherit gives the source the first known keys that came from its URL, or that served the same
// issuers. So a wrong URL does not remove working keys.
func (s *source) inherit(known []fetched) {
	for _, f := range known {
		sameIssuers := len(f.Issuers) > 0 && slices.Equal(f.Issuers, s.issuers)
		if f.keys != nil && (sameIssuers || f.URLHash == hashOf(s.url)) {
			s.fetched = f
			return
		}
	}
}

// hasOwnKeys reports whether the source has keys that came from its own URL.
func (s source) hasOwnKeys() bool { return s.URLHash == hashOf(s.url) }

// keyFile is the format of jwks.json. Releases that lack discovery ignore the field discovered.
type keyFile struct {
	fetched              // from jwks_url
	Discovered []fetched `json:"discovered,omitzero"`
}

// saveKeys writes the keys of the sources to a file. It does nothing if there are no keys, or path
// is empty.
func saveKeys(path string, sources []source) error {
	var file keyFile
	for _, s := range sources {
		switch {
		case s.keys == nil:
		case s.issuer == "":
			file.fetched = s.fetched
		default:
			file.Discovered = append(file.Discovered, s.fetched)
		}
	}
	if path == "" || file.keys == nil && file.Discovered == nil {
		return nil
	}
	text, err := json.Marshal(file)
	if err != nil {
		return err
	}
	return datafile.WriteSynced(path, text, 0o600)
}

// loadKeys reads the key sets that saveKeys has written. It returns none if the file is missing or
// damaged.
func loadKeys(path string) (all []fetched) {
	var file keyFile
	text, err := os.ReadFile(path)
	if err != nil || json.Unmarshal(text, &file) != nil {
		return nil
	}
	for _, f := range append(file.Discovered, file.fetched) {
		f.keys, err = jwks.Parse(f.Set, jwks.FromURL)
		if err == nil {
			all = append(all, f)
		}
	}
	return all
}
