package jwt

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/issuer"
)

func (f *fixture) sleep(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (f *fixture) expectRequests(what string, want int) {
	f.t.Helper()
	if got := f.issuer.Requests(); got != want {
		f.t.Errorf("%s: the issuer has had %d requests, want %d", what, got, want)
	}
}

func TestRotation(t *testing.T) {
	withIssuer(t, func(f *fixture) {
		next := issuer.NewKey(t, "next")
		old, fresh := f.key.Sign(t, nil), next.Sign(t, nil)
		f.issuer.Publish(issuer.KeySet(f.key, next))
		for range 10 {
			f.expect("before the refresh", fresh, UnknownKey)
			f.expect("the old key", old, Valid)
			f.expectRequests("within 10 s", 1)
			f.sleep(time.Second)
		}
		f.expect("after the refresh", fresh, Valid)

		f.issuer.Publish(issuer.KeySet(next))
		f.sleep(refreshEvery - time.Second)
		f.expectRequests("without unknown keys", 2)
		f.expect("before the next refresh", old, Valid)
		f.sleep(time.Second)
		f.expect("a cached token of a removed key", old, UnknownKey)
		f.expect("the remaining key", fresh, Valid)
	})
}

func TestAnIssuerThatHangsDelaysNoRequest(t *testing.T) {
	withIssuer(t, func(f *fixture) {
		f.issuer.Hang()
		f.sleep(refreshEvery)
		f.expectRequests("it hangs", 2)
		began := time.Now()
		f.expect("an unknown key", issuer.NewKey(t, "next").Sign(t, nil), UnknownKey)
		f.expect("a known key", f.key.Sign(t, nil), Valid)
		if !time.Now().Equal(began) {
			t.Error("a request has waited")
		}
		f.sleep(minRefresh)
		f.expectRequests("after the timeout", 3)
	})
}

func TestTheLastGoodKeysSurvive(t *testing.T) {
	withIssuer(t, func(f *fixture) {
		next := issuer.NewKey(t, "next")
		padded := func(size int) []byte {
			set := issuer.KeySet(next)
			return append(set, bytes.Repeat([]byte(" "), size-len(set))...)
		}
		for name, body := range map[string][]byte{"503": nil, "HTML": []byte("<html>"), "no keys": []byte(`{"keys":[]}`), "too large": padded(1<<20 + 1)} {
			f.issuer.Publish(body)
			f.sleep(refreshEvery)
			f.expect(name, f.key.Sign(t, nil), Valid)
		}

		f.issuer.Hang()
		f.restart(urlConfig())
		f.expect("after a restart", f.key.Sign(t, nil), Valid)
		if !f.IsReady() {
			t.Error("a node with saved keys waits for its issuer")
		}

		moved := urlConfig()
		moved.KeysURL += "/other"
		f.restart(moved)
		f.expect("another URL for the same issuer", f.key.Sign(t, nil), Valid)
		moved = &config.JWT{KeysURL: moved.KeysURL, Issuers: []string{issuer.Name, "https://other.example"}}
		f.restart(moved)
		f.expect("another URL for other issuers", f.key.Sign(t, nil), UnknownKey)
		waited := !f.IsReady()
		f.sleep(fetchTimeout)
		if !waited || !f.IsReady() {
			t.Errorf("without keys, it has waited: %v; after one attempt it is ready: %v", waited, f.IsReady())
		}

		f.issuer.Publish(padded(1 << 20))
		f.sleep(minRefresh)
		f.expect("the largest key set", next.Sign(t, nil), Valid)
	})
}

func TestAReloadWithAWrongURLKeepsTheKeysAndSaysSo(t *testing.T) {
	withIssuer(t, func(f *fixture) {
		wrong := urlConfig()
		wrong.KeysURL += "?key=secret"
		server := f.serve(string(wrong.KeysURL), nil)
		for range 2 { // the node reloads a saved file by itself, before the operator does
			expectOne(t, f.Reload(wrong), "the last good ones stay in use: jwks_url: the issuer responded with status 503")
			f.expect("a new token", f.key.Sign(t, nil), Valid)
		}
		expectOne(t, f.Problems(), "status 503")
		server.Hang()
		expectOne(t, f.Reload(wrong), "has not responded")
		f.sleep(fetchTimeout - reloadWait)
		if warnings := f.Reload(urlConfig()); warnings != nil || f.Problems() != nil || strings.Contains(f.log.String(), "secret") {
			t.Errorf("after the revert: %q, %q, and the log\n%s", warnings, f.Problems(), f.log.String())
		}
	})
}

func TestUnusableKeysDoNotSpoilTheSet(t *testing.T) {
	withIssuer(t, func(f *fixture) {
		encrypting := issuer.NewKey(t, "encrypting")
		encrypting.Use = "enc"
		set := bytes.Replace(issuer.KeySet(f.key, encrypting), []byte(`[{`), []byte(`[7, {"kty":"future"}, {"x5c":["damaged"],`), 1)
		f.issuer.Publish(set)
		f.sleep(refreshEvery)
		f.expect("the good key", f.key.Sign(t, nil), Valid)
		f.expect("a key for encryption", encrypting.Sign(t, nil), UnknownKey)
		if age := time.Since(f.current().sources[0].At); age != 0 {
			t.Errorf("the keys are %v old", age)
		}
	})
}

func TestAllSourcesOfKeysCombine(t *testing.T) {
	withIssuer(t, func(f *fixture) {
		cfg := urlConfig()
		cfg.KeysFile, cfg.Secrets = t.TempDir()+"/keys.json", []config.Secret{"the-" + testSecret, testSecret}
		save := func(key issuer.Key) {
			if err := os.WriteFile(cfg.KeysFile, append([]byte("\ufeff"), issuer.KeySet(key)...), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		inFile, replacement := secretKey([]byte("in-a-file-"+testSecret), "file"), issuer.NewKey(t, "replacement")
		save(inFile)
		f.restart(cfg)
		for name, key := range map[string]issuer.Key{"URL": f.key, "file": inFile, "second secret": secretKey([]byte(testSecret), "any")} {
			f.expect(name, key.Sign(t, nil), Valid)
		}
		save(replacement)
		f.Configure(cfg)
		synctest.Wait()
		f.expect("a new file after a reload", replacement.Sign(t, nil), Valid)
	})
}

func TestARedirectCannotLeaveHTTPS(t *testing.T) {
	keys := new(issuer.Server)
	keys.Publish(issuer.KeySet(issuer.NewKey(t, "first")))
	plain := httptest.NewServer(keys)
	defer plain.Close()
	secure := httptest.NewTLSServer(http.RedirectHandler(plain.URL, http.StatusFound))
	defer secure.Close()
	if _, err := download(t.Context(), secure.Client().Transport, secure.URL); err == nil || keys.Requests() > 0 {
		t.Errorf("the error is %v, after %d plain requests", err, keys.Requests())
	}
}
