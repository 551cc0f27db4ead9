package production_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/csv"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node/client"
	"github.com/openclaw/edge/testnet/internal/production"
)

// A stage is one procedure of the manual.
type stage struct {
	name string
	run  func()
}

// An account is a key of a quota.
type account struct{ limit, key string }

// customers send requests through nginx and the Go client without a pause between the stages, and
// keep a ledger. Each stream of requests has one in flight. Each stage has its own keys, so that a
// wrong count names its cause.
type customers struct {
	*fleet
	proxy   *site
	stages  []stage
	current atomic.Int32 // the number of the stage, from 1
	cancel  context.CancelFunc
	running sync.WaitGroup

	inUse  sync.RWMutex // guards client; a call holds it for reading
	client *client.Client

	mu       sync.Mutex // guards the rest
	ledger   map[account]int
	failures []string
}

// A stream sends a request for a stage's key, and returns an error unless a node has decided it
// correctly.
type stream struct {
	limit string // that counts the requests; "" for a blocked customer
	key   func(stage int) string
	send  func(key string) error
}

const blockedOrg = "unpaid"

func (c *customers) streams() []stream {
	org := func(stage int) string { return fmt.Sprint("org-", stage) }
	return []stream{
		{"per-ip", func(stage int) string { return fmt.Sprintf("127.%d.0.1", stage) }, c.visit},
		{"quota", org, c.take("quota")},
		{"strict", org, c.take("strict")},
		{"", func(int) string { return blockedVisitor }, c.visit},
		{"", func(int) string { return blockedOrg }, c.take("quota")},
	}
}

// newCustomers blocks two customers, and connects the callers. Requests begin with the first stage.
func newCustomers(f *fleet) *customers {
	c := &customers{fleet: f, ledger: map[account]int{}, cancel: func() {}}
	for _, customer := range []string{"ip=" + blockedVisitor, "org=" + blockedOrg} {
		c.Run("ssh " + nearest + " openclaw-edge plan block " + customer + " unpaid")
	}
	for _, host := range production.Nodes {
		c.Await("ssh "+host+" openclaw-edge plan list", blockedVisitor, blockedOrg)
	}
	w := &world{Cluster: f.Cluster, t: f.t}
	c.proxy = &site{world: w, caller: caller{name: "nginx", proof: "RateLimit"}, dir: filepath.Join(c.Dir, "nginx/site")}
	c.Run(fmt.Sprintf("install -Dt nginx/site/production production/{ca.pem,client.env}; ln -s production/{ca.pem,client.env} %q nginx/site", checkout(c.t)+"/cmd"))
	nginx("nginx.conf")(c.proxy)
	c.proxy.awaitListener()
	c.replaceClient()
	return c
}

// configure gives both callers a file of the directory, and returns when nothing uses the previous one.
func (c *customers) configure(file string) {
	c.Run("cp production/" + file + " nginx/site/production/")
	c.proxy.configure("integrations/proxies.md", "> openclaw.conf", "> nginx.conf")
	// /proc shows all machines, so the workers are found by their directory.
	workers := strings.Fields(c.Run(`for pid in $(pgrep -f '^nginx: worker'); do [ ! /proc/$pid/cwd -ef nginx/site ] || echo $pid; done`))
	if len(workers) == 0 {
		c.t.Fatal("nginx has no worker")
	}
	c.Run("ssh nginx kill -HUP $(<nginx/site/nginx.pid)")
	for _, pid := range workers {
		c.Await("[ ! -e /proc/" + pid + " ]")
	}
	c.replaceClient()
}

// replaceClient is a restart of the application, which reads the callers' copies of the files.
func (c *customers) replaceClient() {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(read(c.t, c.proxy.dir, "ca.pem")))
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, MaxIdleConnsPerHost: len(c.streams())}
	transport.DialContext = func(ctx context.Context, _, address string) (net.Conn, error) {
		return c.Dial(ctx, "laptop", "", address)
	}
	token, urls, _ := strings.Cut(c.Run(`. nginx/site/client.env; printf %s "$OPENCLAW_API_TOKEN $OPENCLAW_URLS"`), " ")
	// A take that times out may count twice, and this test is not about speed.
	next, err := client.New(client.Config{
		Nodes: strings.Split(urls, ","), Token: token, Transport: transport, OnFailure: client.FailOpenOnOutage, Timeout: 10 * time.Second,
	})
	must(c.t, err)
	c.inUse.Lock()
	defer c.inUse.Unlock()
	if c.client != nil {
		c.client.Close()
	}
	c.client = next
}

func (c *customers) take(limit string) func(org string) error {
	return func(org string) error {
		c.inUse.RLock()
		defer c.inUse.RUnlock()
		d, err := c.client.Decide(c.t.Context(), client.Request{Limit: limit, Key: org})
		if err == nil && (d.Degraded || d.Allowed == (org == blockedOrg)) {
			return fmt.Errorf("%+v", d)
		}
		return err
	}
}

func (c *customers) visit(visitor string) error {
	r := c.proxy.get(visitor)
	isRight := r.status == http.StatusOK && r.proven
	if visitor == blockedVisitor {
		isRight = r.status == http.StatusTooManyRequests
	}
	if !isRight {
		return fmt.Errorf("nginx: %+v", r)
	}
	return nil
}

func (c *customers) start() {
	ctx, cancel := context.WithCancel(c.t.Context())
	c.cancel = cancel
	for _, s := range c.streams() {
		c.running.Go(func() {
			for ctx.Err() == nil {
				c.send(s)
				time.Sleep(50 * time.Millisecond)
			}
		})
	}
}

func (c *customers) send(s stream) {
	began := time.Now().Format("15:04:05.000") // to find it in the logs
	a := account{s.limit, s.key(int(c.current.Load()))}
	err := s.send(a.key)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.failures = append(c.failures, fmt.Sprintf("%s %v: %v", began, a, err))
	} else {
		c.ledger[a]++
	}
}

// stop waits for the responses that are still due. It may be repeated.
func (c *customers) stop() {
	c.cancel()
	c.running.Wait()
	c.client.Close()
	c.checkFailures()
}

// during runs a stage under load, which continues until each stream has had a few more decisions.
func (c *customers) during(s stage) {
	c.t.Log(time.Now().Format(time.TimeOnly), s.name)
	c.stages = append(c.stages, s)
	if c.current.Add(1) == 1 {
		c.start()
	}
	c.awaitDecisions()
	s.run()
	c.awaitDecisions()
}

func (c *customers) awaitDecisions() {
	for _, s := range c.streams() {
		a := account{s.limit, s.key(len(c.stages))}
		want := c.count(a) + 2
		c.Eventually(func() error {
			if c.checkFailures() {
				return nil
			}
			if c.count(a) < want {
				return fmt.Errorf("%v gets no decisions", a)
			}
			return nil
		})
	}
}

func (c *customers) count(a account) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ledger[a]
}

// checkFailures reports the requests that have failed since the last call.
func (c *customers) checkFailures() (found bool) {
	c.mu.Lock()
	failures := c.failures
	c.failures = nil
	c.mu.Unlock()
	if len(failures) > 0 {
		c.t.Errorf("%d requests have failed; the first:\n%s", len(failures), strings.Join(failures[:min(len(failures), 6)], "\n"))
	}
	return len(failures) > 0
}

// checkUsage compares each node's export with the ledger, after stop. It gives gossip time to bring
// the last counts.
func (c *customers) checkUsage() {
	end := time.Now().Add(10 * time.Second)
	for _, s := range c.streams() {
		if s.limit == "" {
			continue
		}
		for _, host := range production.Nodes {
			err := c.compare(host, s)
			for ; err != nil && time.Now().Before(end); err = c.compare(host, s) {
				time.Sleep(200 * time.Millisecond)
			}
			if err != nil {
				c.t.Error(err)
			}
		}
	}
	c.t.Log("the ledger: ", c.ledger)
}

func (c *customers) compare(host string, s stream) (err error) {
	used := c.export(host, s.limit)
	for i, stage := range c.stages {
		key := s.key(i + 1)
		want := c.count(account{s.limit, key})
		if used[key] != want {
			err = errors.Join(err, fmt.Errorf("%s: %s has counted %d for %s, and the ledger %d", stage.name, host, used[key], s.limit, want))
		}
	}
	return err
}

// export returns a limit's usage by key.
func (c *customers) export(host, limit string) map[string]int {
	rows, err := csv.NewReader(strings.NewReader(c.Run("ssh " + host + " openclaw-edge usage --all -o csv --limit " + limit))).ReadAll()
	must(c.t, err)
	used := map[string]int{}
	for _, row := range rows[1:] {
		used[row[0]], err = strconv.Atoi(row[slices.Index(rows[0], "used")])
		must(c.t, err)
	}
	return used
}
