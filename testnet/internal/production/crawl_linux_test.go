package production_test

import (
	"bufio"
	"crypto/tls"
	"encoding/csv"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/node/client"
	"github.com/openclaw/edge/testnet/internal/production"
	"github.com/openclaw/edge/testnet/tier"
	"github.com/openclaw/edge/testnet/wallclock"
)

const (
	nodeMemory = 128 << 20
	maxWaiting = 50 // customers of one kind; a further one leaves without being served

	// crawlLimits adds a daily quota and the guides' strict limits to init's config, whose rate
	// limit per-ip has the same capacity.
	crawlLimits = `/^limits:/i keys: {org: {header: X-Org}}
/^limits:/a\  - {name: anonymous, key: ip, capacity: 100, window: day}
/^limits:/a\  - {name: login-account, capacity: 3, refill_rate: 3/15m, strict: true}
/^limits:/a\  - {name: trial, key: org, capacity: 100, window: lifetime, strict: true, then: monthly}
/^limits:/a\  - {name: monthly, key: org, capacity: 0, window: lifetime, strict: true, then: credits}
/^limits:/a\  - {name: credits, key: org, capacity: 0, window: lifetime, strict: true, then: overage}
/^limits:/a\  - {name: overage, key: org, capacity: 0, window: lifetime, strict: true}
/^limits:/a\  - {name: metered, key: org, capacity: unlimited, window: month, strict: true}`
)

var liveNodes, downNode = production.Nodes[:2], production.Nodes[2]

// shop is a cluster with members who log in, buyers, and anonymous visitors.
type shop struct {
	*production.Cluster
	access
	t         *testing.T
	clients   []*client.Client // one for each of liveNodes
	addresses atomic.Uint32    // how many have been used
	customers atomic.Int64     // likewise

	mu     sync.Mutex     // guards ledger
	ledger map[string]int // what callers were told, by "LIMIT ORG COLUMN" of the export
}

// With one node down, ten times the addresses that fit into 128 MiB crawl a rate limit, and then a
// daily quota. Nodes stay below that size, serve 99% of logins and buyers, and bill exactly. New
// visitors are served afterward.
func TestACrawlHarmsOnlyTheLimitThatItFills(t *testing.T) {
	tier.Full(t)
	wallclock.AvoidResets(t, crawlLimits)
	s := openShop(t)
	s.Kill(downNode)
	s.Await("ssh " + nearest + " openclaw-edge take login-account early-$RANDOM") // the others have a leader

	s.crawl("per-ip", 10*200_000)
	time.Sleep(time.Minute)
	s.expect("a minute after the crawl of per-ip", 0, func() error { return s.visit("per-ip") })
	s.checkNodes("after the crawl of per-ip", liveNodes)

	s.crawl("anonymous", 10*90_000)
	s.expect("status", 30*time.Second, func() error {
		out, err := s.Try("ssh "+nearest+" openclaw-edge status || true", "new keys of anonymous (")
		if err == nil {
			t.Log(out)
		}
		return err
	})
	s.lowerMaxBuckets("anonymous")
	s.expect("after the remedy", time.Minute, func() error { return s.visit("anonymous") })
	s.checkNodes("after the crawl of anonymous", liveNodes)

	s.StartNode(downNode)
	s.AwaitReady(downNode)
	s.checkNodes("after the return of "+downNode, production.Nodes)
}

func openShop(t *testing.T) *shop {
	c := production.Start(t, production.Options{
		RoundTrip: distance, Memory: nodeMemory, Edit: crawlLimits, Environment: []string{needs(t, "Redis", "OPENCLAW_REDIS=")},
	})
	s := &shop{Cluster: c, access: accessFromLaptop(c), t: t, ledger: map[string]int{}}
	s.transport.DisableKeepAlives = false
	s.transport.MaxConnsPerHost = maxWaiting // a dial outlasts its request, so retries would pile up handshakes until the network starves
	s.transport.MaxIdleConnsPerHost = maxWaiting
	for i, host := range liveNodes {
		if limit := s.metric(host, "openclaw_memory_limit_bytes"); limit != nodeMemory {
			t.Fatalf("%s has a memory limit of %d bytes", host, limit)
		}
		caller, err := client.New(client.Config{
			Nodes: s.urls[i : i+1], OnFailure: client.FailClosed, Token: s.token, Transport: s.transport, Timeout: 10 * time.Second,
		})
		must(t, err)
		t.Cleanup(caller.Close)
		s.clients = append(s.clients, caller)
	}
	return s
}

// crawl sends one request from each of so many new addresses. Until it ends, ten new customers of
// each kind arrive per second, and at least 100.
func (s *shop) crawl(limit string, addresses int) {
	var all sync.WaitGroup
	var ended atomic.Bool
	all.Go(func() {
		defer ended.Store(true)
		start := time.Now()
		allowed, err := s.takeFromNewAddresses(limit, addresses, 1)
		s.t.Logf("%s: %d of %d addresses were allowed, in %v", limit, allowed, addresses, time.Since(start).Round(time.Second))
		if err != nil {
			s.t.Errorf("the crawl of %s: %v", limit, err)
		}
	})
	var arrived int64
	kinds := []*struct {
		name    string
		serve   func(node int, customer string) bool
		served  atomic.Int64
		waiting atomic.Int64
	}{{name: "logins", serve: s.logIn}, {name: "buyers", serve: s.buy}, {name: "metered customers", serve: s.meter}}
	for ; !ended.Load() || arrived < 100; arrived++ {
		node := int(arrived) % len(liveNodes)
		for _, kind := range kinds {
			if kind.waiting.Load() >= maxWaiting {
				continue
			}
			kind.waiting.Add(1)
			all.Go(func() {
				defer kind.waiting.Add(-1)
				if kind.serve(node, fmt.Sprint("customer-", s.customers.Add(1))) {
					kind.served.Add(1)
				}
			})
		}
		time.Sleep(100 * time.Millisecond)
	}
	all.Wait()
	for _, kind := range kinds {
		s.expect("during the crawl of "+limit, 0, func() error { return s.nearlyAll(kind.name, kind.served.Load(), arrived) })
	}
}

func (s *shop) logIn(node int, name string) bool { return s.take(node, "login-account", name, 1) }

func (s *shop) meter(node int, org string) bool {
	allowed := s.take(node, "metered", org, 1000)
	if allowed {
		s.record("metered "+org+" used", 1000)
	}
	return allowed
}

// buy tops up credits, and then spends the trial and some of them.
func (s *shop) buy(node int, org string) bool {
	if !s.topUp(node, org) {
		s.t.Errorf("the payment of %s was never confirmed, so the ledger cannot know whether it counts", org)
		return false
	}
	s.record("credits "+org+" topped_up", 500)
	allowed := s.take(node, "trial", org, 130)
	if allowed {
		s.record("trial "+org+" used", 100)
		s.record("credits "+org+" used", 30)
	}
	return allowed
}

// topUp repeats a payment that has failed, as the guide says, because it may have counted.
func (s *shop) topUp(node int, org string) bool {
	request, _ := http.NewRequest("POST", s.urls[node]+"/v1/topup/credits?tokens=500&org="+org, nil)
	request.Header = http.Header{"Authorization": {"Bearer " + s.token}, "Idempotency-Key": {"payment-" + org}}
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(time.Second) {
		if response, err := (&http.Client{Transport: s.transport, Timeout: 10 * time.Second}).Do(request); err == nil {
			response.Body.Close()
			if response.StatusCode == http.StatusOK {
				return true
			}
		}
	}
	return false
}

func (s *shop) take(node int, limit, key string, cost int64) bool {
	decision, err := s.clients[node].Decide(s.t.Context(), client.Request{Limit: limit, Key: key, Cost: cost})
	return err == nil && decision.Allowed
}

func (s *shop) record(entry string, tokens int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ledger[entry] = tokens
}

// visit sends new visitors. Each takes the whole capacity, so that those who share an overflow
// bucket do not all count as served.
func (s *shop) visit(limit string) error {
	const visitors = 1000
	allowed, err := s.takeFromNewAddresses(limit, visitors, 100)
	return errors.Join(err, s.nearlyAll("new visitors of "+limit, allowed, visitors))
}

func (s *shop) nearlyAll(kind string, served, all int64) error {
	s.t.Logf("%d of %d %s are served", served, all, kind)
	if 100*served < 99*all {
		return fmt.Errorf("fewer than 99%% of %s are served", kind)
	}
	return nil
}

// takeFromNewAddresses divides the addresses between the live nodes, and returns how many were allowed.
func (s *shop) takeFromNewAddresses(limit string, addresses, cost int) (int64, error) {
	var all sync.WaitGroup
	var allowed atomic.Int64
	errs := make([]error, len(liveNodes))
	for i, host := range liveNodes {
		all.Go(func() {
			errs[i] = s.pipeline(host, addresses/len(liveNodes), &allowed, func() string {
				n := s.addresses.Add(1)
				return fmt.Sprint("TAKE ", limit, " ", netip.AddrFrom4([4]byte{10, byte(n >> 16), byte(n >> 8), byte(n)}), " ", cost)
			})
		})
	}
	all.Wait()
	return allowed.Load(), errors.Join(errs...)
}

// pipeline sends takes to a node's Redis port from its own machine, which is the cheapest way to
// flood it.
func (s *shop) pipeline(host string, count int, allowed *atomic.Int64, take func() string) error {
	plain, err := s.Dial(s.t.Context(), host, "", host+":6379")
	if err != nil {
		return err
	}
	defer plain.Close()
	conn := tls.Client(plain, &tls.Config{RootCAs: s.transport.TLSClientConfig.RootCAs, ServerName: host})
	conn.SetDeadline(time.Now().Add(10 * time.Minute))
	go func() {
		w := bufio.NewWriterSize(conn, 64<<10)
		w.WriteString("AUTH " + s.token + "\r\n")
		for range count {
			w.WriteString(take() + "\r\n")
		}
		w.WriteString("PING\r\n")
		w.Flush() // the reader reports a failure
	}()
	r := bufio.NewReaderSize(conn, 64<<10)
	for isVerdict := false; ; {
		line, err := r.ReadSlice('\n')
		switch {
		case err != nil || string(line) == "+PONG\r\n":
			return err
		case line[0] == '-':
			return fmt.Errorf("%s replies %s", host, line)
		case isVerdict && string(line) == ":0\r\n":
			allowed.Add(1)
		}
		isVerdict = line[0] == '*'
	}
}

// lowerMaxBuckets is the runbook's remedy for a flooded quota.
func (s *shop) lowerMaxBuckets(limit string) {
	held := s.metric(nearest, `openclaw_memory_closed_buckets{bucket="`+limit+`"}`)
	lowered := max(1, held/2)
	s.t.Logf("%s holds %d buckets; its max_buckets becomes %d", limit, held, lowered)
	for _, host := range production.Nodes {
		s.Run(fmt.Sprintf(`ssh %s "sed -i 's/^version: 1/version: 2/; s/name: %s,/& max_buckets: %d,/' /etc/openclaw-edge/edge.yaml"`, host, limit, lowered))
	}
	for _, host := range liveNodes {
		s.Run("ssh " + host + " systemctl reload openclaw-edge")
	}
}

func (s *shop) metric(host, series string) int {
	_, rest, _ := strings.Cut(s.Run("curl -sS --cacert production/ca.pem https://"+host+":9100/metrics"), "\n"+series+" ")
	var value float64
	_, err := fmt.Sscan(rest, &value)
	must(s.t, err)
	return int(value)
}

// checkNodes compares each node's exports with the ledger, and its peak RSS with its limit. Nothing
// restarts a node that the kernel has killed.
func (s *shop) checkNodes(when string, hosts []string) {
	flags := ""
	if len(hosts) < len(production.Nodes) {
		flags = " --partial 2>/dev/null" // it warns of the node that is down
	}
	s.expect(when, 30*time.Second, func() (err error) {
		for _, host := range hosts {
			err = errors.Join(err, s.compareExports(host, flags))
		}
		return err
	})
	for _, host := range hosts {
		s.expect(when, 0, func() error {
			out, err := s.Try("ssh " + host + " 'unshare --mount-proc grep VmHWM /proc/$(</run/openclaw-edge.pid)/status'")
			var kB int
			if _, unread := fmt.Sscanf(out, "VmHWM: %d", &kB); unread != nil {
				return fmt.Errorf("%s has died: %w", host, errors.Join(err, unread))
			}
			s.t.Logf("%s, %s: the peak is %d MiB; the ledger has %d entries", host, when, kB>>10, len(s.ledger))
			if kB<<10 >= nodeMemory {
				return fmt.Errorf("%s has reached its memory limit", host)
			}
			return nil
		})
	}
}

func (s *shop) compareExports(host, flags string) error {
	exported := map[string]int{}
	for _, limit := range []string{"trial", "monthly", "credits", "overage", "metered"} {
		out, err := s.Try("ssh " + host + " openclaw-edge usage --all -o csv --limit " + limit + flags)
		if err != nil {
			return err
		}
		rows, err := csv.NewReader(strings.NewReader(out)).ReadAll()
		if err != nil {
			return fmt.Errorf("%w in:\n%.500s", err, out)
		}
		for i := 1; i < len(rows); i++ {
			for _, column := range []string{"used", "topped_up"} {
				if tokens, _ := strconv.Atoi(rows[i][slices.Index(rows[0], column)]); tokens != 0 {
					exported[limit+" "+rows[i][0]+" "+column] = tokens
				}
			}
		}
	}
	entries := maps.Clone(s.ledger)
	maps.Copy(entries, exported)
	var wrong []string
	for _, entry := range slices.Sorted(maps.Keys(entries)) {
		if exported[entry] != s.ledger[entry] {
			wrong = append(wrong, fmt.Sprintf("%s is %d instead of %d", entry, exported[entry], s.ledger[entry]))
		}
	}
	if len(wrong) > 0 {
		return fmt.Errorf("%d entries in the exports of %s differ from the ledger, such as %q", len(wrong), host, wrong[:min(3, len(wrong))])
	}
	return nil
}

// expect repeats try until it succeeds, or its time is up. The test continues after a failure, so
// that one run shows all results.
func (s *shop) expect(when string, within time.Duration, try func() error) {
	s.t.Helper()
	end := time.Now().Add(within)
	for err := try(); err != nil; err = try() {
		if !time.Now().Before(end) {
			s.t.Errorf("%s: %v", when, err)
			return
		}
		time.Sleep(5 * time.Second)
	}
}
