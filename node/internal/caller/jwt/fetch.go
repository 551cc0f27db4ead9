package jwt

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/openclaw/edge/node/internal/settings/jwks"
)

const (
	fetchTimeout = 8 * time.Second // a resolver waits 5 s for a dead first server
	maxRedirects = 5
)

// refresh fetches the source's keys. If that fails, it keeps the last good ones.
func (s *source) refresh(ctx context.Context, transport http.RoundTripper) {
	f, err := s.fetch(ctx, transport)
	if _, isUntrusted := errors.AsType[x509.UnknownAuthorityError](err); isUntrusted {
		err = fmt.Errorf("%w; for a private CA, set SSL_CERT_FILE to a readable PEM file and restart", err)
	}
	switch {
	case err == nil:
		s.fetched, s.err = f, nil
	case s.issuer == "":
		s.err = fmt.Errorf("jwks_url: %w", err)
	default:
		s.err = fmt.Errorf("issuer %s: %w", s.issuer, err)
	}
}

func (s *source) fetch(ctx context.Context, transport http.RoundTripper) (fetched, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	address, err := s.keysURL(ctx, transport)
	if err != nil {
		return fetched{}, fmt.Errorf("OpenID discovery: %w", err)
	}
	text, err := download(ctx, transport, address)
	if err != nil {
		return fetched{}, err
	}
	keys, err := jwks.Parse(text, jwks.FromURL)
	return fetched{URLHash: hashOf(s.url), Issuers: s.issuers, At: time.Now(), Set: text, keys: keys}, err
}

// keysURL returns the URL of the source's key set. For an issuer, it reads the document that OpenID
// Connect Discovery 1.0 defines.
func (s *source) keysURL(ctx context.Context, transport http.RoundTripper) (string, error) {
	if s.issuer == "" {
		return s.url, nil
	}
	text, err := download(ctx, transport, s.url)
	if err != nil {
		return "", err
	}
	var document struct {
		Issuer  string `json:"issuer"`
		KeysURL string `json:"jwks_uri"`
	}
	err = json.Unmarshal(text, &document)
	isDowngrade := strings.HasPrefix(s.url, "https:") && !strings.HasPrefix(document.KeysURL, "https:")
	switch {
	case err != nil || document.Issuer == "" || document.KeysURL == "":
		return "", errors.New("the response is not a JSON document with issuer and jwks_uri")
	case document.Issuer != s.issuer:
		return "", fmt.Errorf("the provider calls itself %.200q; use exactly that in jwt.issuer, or else add jwks_url", document.Issuer)
	case isDowngrade || !jwks.IsSecureURL(document.KeysURL):
		return "", errors.New("its jwks_uri does not use HTTPS")
	}
	return document.KeysURL, nil
}

// download returns the body at address. It reads at most jwks.MaxBytes+1 bytes, so that jwks.Parse
// can detect an oversized key set. Errors do not contain the address, which may have a credential.
func download(ctx context.Context, transport http.RoundTripper, address string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, errors.Unwrap(err) // without the URL
	}
	client := http.Client{Transport: transport, CheckRedirect: checkRedirect}
	response, err := client.Do(request)
	if err != nil {
		return nil, errors.Unwrap(err) // likewise
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the issuer responded with status %d", response.StatusCode)
	}
	return io.ReadAll(io.LimitReader(response.Body, jwks.MaxBytes+1))
}

// checkRedirect limits the number of redirects, and requires HTTPS. Plain HTTP is allowed only
// within the loopback host that the config names.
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
