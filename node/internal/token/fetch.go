package token

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/jwks"
	"github.com/openclaw/edge/persist/datafile"
)

const (
	fetchTimeout = 5 * time.Second
	maxRedirects = 5
)

// fetched is an issuer's key set. The zero value has no keys. The file in the data directory has its exported fields, in JSON.
type fetched struct {
	URLHash string          `json:"url_sha256"` // the URL itself may have a credential
	At      time.Time       `json:"fetched_at"`
	Set     json.RawMessage `json:"key_set"`

	keys []jwks.Key
}

func hashOf(address config.Secret) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(address))) }

// fetch returns no keys for the address "".
func fetch(ctx context.Context, transport http.RoundTripper, address config.Secret) (fetched, error) {
	if address == "" {
		return fetched{}, nil
	}
	text, err := download(ctx, transport, string(address))
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		err = withURL.Err
	}
	if err != nil {
		return fetched{}, fmt.Errorf("jwks_url: %w", err)
	}
	keys, err := jwks.Parse(text, jwks.FromURL)
	if err != nil {
		return fetched{}, fmt.Errorf("jwks_url: %w", err)
	}
	return fetched{URLHash: hashOf(address), At: time.Now(), Set: text, keys: keys}, nil
}

// download returns up to one byte more than a key set may have.
func download(ctx context.Context, transport http.RoundTripper, address string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	client := http.Client{Transport: transport, CheckRedirect: checkRedirect}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the issuer responded with status %d", response.StatusCode)
	}
	return io.ReadAll(io.LimitReader(response.Body, jwks.MaxBytes+1))
}

// checkRedirect allows plain HTTP only within the loopback host that the config names.
func checkRedirect(next *http.Request, earlier []*http.Request) error {
	first := earlier[0].URL
	staysLocal := first.Scheme == "http" && next.URL.Host == first.Host
	switch {
	case len(earlier) > maxRedirects:
		return errors.New("too many redirects")
	case next.URL.Scheme != "https" && !staysLocal:
		return errors.New("the issuer redirected to a URL without HTTPS")
	}
	return nil
}

// save does nothing without keys or a file.
func (f fetched) save(file string) error {
	if f.keys == nil || file == "" {
		return nil
	}
	text, err := json.Marshal(f)
	if err != nil {
		return err
	}
	return datafile.WriteSynced(file, text, 0o600)
}

// loadFetched returns no keys if the file is missing or damaged, or is that of another address.
func loadFetched(file string, address config.Secret) (f fetched) {
	text, err := os.ReadFile(file)
	if err != nil || json.Unmarshal(text, &f) != nil || f.URLHash != hashOf(address) {
		return fetched{}
	}
	if f.keys, err = jwks.Parse(f.Set, jwks.FromURL); err != nil {
		return fetched{}
	}
	return f
}
