package node

import (
	"encoding/json"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/memnet"
)

// operator calls the HTTP API of a node that runs in virtual time.
type operator struct {
	*life
	server *server
}

// operators starts a cluster. The file gets the key org.
func operators(t *testing.T, net *memnet.Network, count int, yaml string) (all []*operator, lives []*life) {
	lives = newLives(t, net, count, func(c *config.Config) { *c = withFile(t, *c, accountsFile(1, yaml)) })
	for _, m := range lives {
		all = append(all, &operator{life: m})
	}
	return all, lives
}

func accountsFile(version int, yaml string) string {
	return "version: " + strconv.Itoa(version) + "\nkeys: {org: {header: X-Org}, user: {header: X-User-ID}}\n" + yaml
}

// send takes "METHOD PATH [BODY]", and an Idempotency-Key. It returns the status, the RateLimit headers and the body.
func (o *operator) send(request string, id ...string) string {
	o.t.Helper()
	if o.server == nil || o.server.node != o.Node {
		var err error
		if o.server, err = newServer(o.Node); err != nil {
			o.t.Fatal(err)
		}
	}
	words := append(strings.SplitN(request, " ", 3), "")
	r, w := httptest.NewRequest(words[0], words[1], strings.NewReader(words[2])), httptest.NewRecorder()
	r.Header.Set("Authorization", operatorsBearer(o.t, &o.life.cfg))
	r.Header["Idempotency-Key"] = id
	o.server.ServeHTTP(w, r)
	return w.Result().Status[:4] + strings.Join(map[string][]string(w.Header())[api.HeaderPolicy], "") + " " + w.Body.String()
}

// want sends a request, and matches the response against a pattern.
func (o *operator) want(request, pattern string, id ...string) string {
	o.t.Helper()
	got := o.send(request, id...)
	if !regexp.MustCompile(pattern).MatchString(got) {
		o.t.Errorf("%s: %s\ngot  %swant %s", o.life.cfg.Node, request, got, pattern)
	}
	return got
}

func (o *operator) ok(requests ...string) {
	o.t.Helper()
	for _, request := range requests {
		o.want(request, "^200 ")
	}
}

// wantUsage checks the first limit that /v1/usage shows. Used may be half a token less, for refill.
func (o *operator) wantUsage(query string, used, toppedUp float64) {
	o.t.Helper()
	_, body, _ := strings.Cut(o.send("GET /v1/usage?"+query), "{")
	var u api.Usage
	if err := json.Unmarshal([]byte("{"+body), &u); err != nil || len(u.Limits) == 0 {
		o.t.Fatalf("%s: {%s: %v", query, body, err)
	}
	if got := u.Limits[0]; got.Used > used || got.Used < used-0.5 || got.ToppedUp != toppedUp {
		o.t.Errorf("%s: %s has used %v and topped up %v, want %v and %v", o.life.cfg.Node, query, got.Used, got.ToppedUp, used, toppedUp)
	}
}

// reload changes the file of a running node.
func (o *operator) reload(version int, yaml string) {
	o.t.Helper()
	o.life.cfg = withFile(o.t, o.life.cfg, accountsFile(version, yaml))
	if err := o.Replace(o.life.cfg.Limits, uint64(version)); err != nil {
		o.t.Fatal(err)
	}
}
