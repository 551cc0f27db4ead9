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

// fetched is a key set downloaded from the issuer. The zero value has no keys. Its exported fields are saved as JSON in the data directory.
type fetched struct {
	URLHash string          `json:"url_sha256"` // hashed because the URL may contain a credential
	At      time.Time       `json:"fetched_at"`
	Set     json.RawMessage `json:"key_set"`

	keys []jwks.Key
}

func hashOf(address config.Secret) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(address))) }

// fetch downloads and parses the key set at address. If address is empty, it returns no keys and no error.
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

// download returns the body at address. It reads at most jwks.MaxBytes+1 bytes, so that jwks.Parse can detect an oversized key set.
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

// checkRedirect limits the number of redirects, and requires HTTPS. Plain HTTP is allowed only within the loopback host that the config names.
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

// save writes the key set to file. It does nothing if there are no keys, or file is empty.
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

// loadFetched reads a key set that save has written. It returns no keys if the file is missing or damaged, or was saved for another address.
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
