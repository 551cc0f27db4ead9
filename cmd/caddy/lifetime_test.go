package main

import (
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
)

const (
	quota   = "version: 1\nlimits:\n- {name: site, key: ip, capacity: 1000000, window: lifetime}\n"
	limited = "openclaw_limit site\nrespond ok"
)

func TestTheGuideEndsInA429(t *testing.T) {
	t.Parallel()
	text, guide := read(t, "cmd/caddy/Caddyfile"), read(t, "cmd/openclaw-edge/docs/integrations/caddy.md")
	contains(t, guide, "```caddyfile\n"+text+"```")
	contains(t, guide, "```yaml\n"+read(t, "cmd/caddy/edge.yaml")+"```")
	c := newInstance(t, "")
	c.run(strings.NewReplacer("127.0.0.1:8000", "$SITE", "127.0.0.1:2020", "$API").Replace(text))
	denial := c.expect("/", nil, 200, 200, 200, 429)
	contains(t, denial.body, "too many requests")
	if denial.header.Get("Retry-After") == "" || len(denial.header.Values("X-RateLimit-Reason")) != 1 {
		t.Error(denial.header)
	}
}

func TestValidateAndAdaptStartNothing(t *testing.T) {
	t.Parallel()
	c := newInstance(t, quota)
	for _, addr := range []string{c.api, c.gossip} {
		occupy(t, addr)
	}
	for _, verb := range []string{"validate", "adapt"} {
		if out, err := c.command(verb, caddyfile(edge("gossip $GOSSIP"), limited)).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", verb, err, out)
		}
	}
	if _, err := os.Stat(c.dir + "/node"); err == nil {
		t.Error("the data directory was created")
	}
	out, _ := c.command("run", caddyfile(edge(""), limited)).CombinedOutput()
	contains(t, string(out), "address already in use")
}

func occupy(t *testing.T, addr string) {
	l, err := net.Listen("tcp", addr)
	must(t, err)
	t.Cleanup(func() { _ = l.Close() })
}

func TestAFailedReloadChangesNothing(t *testing.T) {
	t.Parallel()
	c := newInstance(t, quota+"- {name: jobs, capacity: 2, in_flight: true}\n").run(caddyfile(edge(""), limited))
	busy := process.FreeAddr(t)
	occupy(t, busy)
	left := c.get("/").left()
	for want, text := range map[string]string{
		`no limit or group is named \"stie\"`: caddyfile(edge(""), "openclaw_limit stie"),
		"concurrency limit":                   caddyfile(edge(""), "openclaw_limit jobs"),
		"needs the name of a limit":           caddyfile(edge(""), "openclaw_limit"),
		"wrong argument count":                caddyfile(edge(""), "openclaw_limit site jobs"),
		"unknown option":                      caddyfile(edge(""), "openclaw_limit site {\nfail_close\n}"),
		"use openclaw_user_limit":             caddyfile(edge(""), "openclaw_limit site {\nkey {http.auth.user.id}\n}"),
		"has no placeholder":                  caddyfile(edge(""), "openclaw_limit site {\nkey ip\n}"),
		"{header: X-API-Key, hash: true}":     caddyfile(edge(""), "openclaw_limit site {\nkey {header.X-API-Key}\n}"),
		"http is repeated":                    caddyfile(edge("http $API"), limited),
		"without a gossip address":            caddyfile(edge("join $GOSSIP"), limited),
		"restart Caddy":                       caddyfile(edge("region other"), limited),
	} {
		contains(t, c.reload(text).body, want)
		left--
		if got := c.get("/").left(); got != left {
			t.Fatalf("after %q: %d tokens are left, want %d", want, got, left)
		}
	}
	contains(t, c.reload(caddyfile(edge("region other"), limited)).body, "restart Caddy")
	contains(t, send(t, http.MethodGet, "http://"+c.admin+"/metrics", "").body, "openclaw_token_bucket_takes_total")
	failsLate := caddyfile(edge("")+"log {\noutput file $DIR/failed.log\n}", limited) + "http://" + busy + " {\nrespond ok\n}"
	for range 8 { // Caddy starts the node's app before the failing one only at times
		contains(t, c.reload(failsLate).body, "address already in use")
	}
	if got := c.get("/").left(); got != left-1 {
		t.Errorf("%d tokens are left, want %d", got, left-1)
	}
	c.write("edge.yaml", strings.Replace(quota, "version: 1", "version: 2", 1))
	eventually(t, "the node's log in the output of the old config", func() bool { return strings.Contains(c.log.String(), "config: reloaded") })
}

func TestAReloadBringsNewLimitsAndLogs(t *testing.T) {
	t.Parallel()
	c := newInstance(t, quota).run(caddyfile(edge(""), limited))
	c.write("edge.yaml", "version: 2\nlimits: [{name: new, key: ip, capacity: 1, refill_rate: 1/h}]\n")
	if r := c.reload(caddyfile(edge("")+"log {\noutput file $DIR/new.log\n}", "openclaw_limit new\nrespond ok")); r.status != http.StatusOK {
		t.Fatal(r.body)
	}
	c.expect("/", nil, 200, 429)
	c.write("edge.yaml", "version: 3\nlimits: [{name: new, key: ip, capacity: 5, refill_rate: 1/h}]\n")
	eventually(t, "the node's log in the new file", func() bool { return strings.Contains(read(t, c.dir+"/new.log"), `"version":3`) })

	c.reload(caddyfile("", "respond ok"))
	occupy(t, c.api) // the node has stopped
}

func TestALimitThatIsRemovedLaterDoesNotFailOpen(t *testing.T) {
	t.Parallel()
	c := newInstance(t, quota).run(caddyfile(edge(""), "openclaw_limit /open site\nopenclaw_limit /closed site {\nfail_closed\n}"))
	c.write("edge.yaml", "version: 2\ndiscard: [site]\nlimits: [{name: other, capacity: 1, refill_rate: 1/h}]\n")
	eventually(t, "status 500", func() bool { return c.get("/open").status == http.StatusInternalServerError })
	c.expect("/closed", nil, 503)
}

// Caddy starts its apps in random order, so this takes several starts. Until the node has joined,
// it would deny quotas.
func TestTheFirstRequestWaitsForTheNode(t *testing.T) {
	t.Parallel()
	peer := process.Start(t, process.Options{Node: "ordinary", Config: quota})
	c := newInstance(t, quota)
	for used := 1; used <= 4; used++ {
		first := make(chan response, 1)
		go func() {
			for ; t.Context().Err() == nil; time.Sleep(time.Millisecond) {
				if r, err := try(http.MethodGet, "http://"+c.site, ""); err == nil {
					first <- r
					return
				}
			}
		}()
		c.run(caddyfile(edge("node caddy\ngossip $GOSSIP\nvoters 2\njoin "+peer.Gossip), limited))
		if r := <-first; r.left() != 1000000-used {
			t.Fatalf("start %d: status %d, with %d tokens left", used, r.status, r.left())
		}
		c.stop()
	}
}

// Caddy itself resets some connections while it replaces its listeners. If usage equals the
// responses, no lost request has reached the module.
func TestReloadsUnderLoadLoseNoUsage(t *testing.T) {
	t.Parallel()
	plain, text := caddyfile("", "respond ok"), caddyfile(edge(""), limited)
	plainServed, plainLost := reloadUnderLoad(newInstance(t, "").run(plain), plain)
	c := newInstance(t, quota).run(text)
	before := c.get("/").left()
	served, lost := reloadUnderLoad(c, text)
	t.Logf("lost %d of %d requests; plain Caddy lost %d of %d", lost, lost+served, plainLost, plainLost+plainServed)
	contains(t, send(t, http.MethodGet, "http://"+c.admin+"/metrics", "").body, "openclaw_token_bucket_takes_total")
	c.stop()
	c.run(text).awaitReady()
	if used := before - c.get("/").left() - 1; used != served || served == 0 {
		t.Errorf("after a restart, %d tokens are used for %d responses", used, served)
	}
}

func reloadUnderLoad(c *instance, text string) (served, lost int) {
	var responses, failures atomic.Int64
	var done atomic.Bool
	var clients sync.WaitGroup
	for range 4 {
		clients.Go(func() {
			for ; !done.Load(); time.Sleep(time.Millisecond) {
				switch r, err := try(http.MethodGet, "http://"+c.site, ""); {
				case err != nil:
					failures.Add(1)
				case r.status != http.StatusOK:
					c.t.Errorf("status %d during a reload", r.status)
				default:
					responses.Add(1)
				}
			}
		})
	}
	for reloads, attempts := 0, 0; reloads < 100 && !c.t.Failed(); attempts++ {
		r, err := try(http.MethodPost, "http://"+c.admin+"/load", c.expand(text), "Content-Type", "text/caddyfile", "Cache-Control", "must-revalidate")
		if err != nil && attempts < 1000 {
			continue // each reload replaces the admin listener too
		}
		if r.status != http.StatusOK {
			c.t.Errorf("reload: %v %s", err, r.body)
		}
		reloads++
	}
	done.Store(true)
	clients.Wait()
	return int(responses.Load()), int(failures.Load())
}

func TestALoneCaddyCanBeOperated(t *testing.T) {
	t.Parallel()
	c := newInstance(t, quota).run(caddyfile(edge(""), "metrics /metrics\nopenclaw_limit /api site"))
	c.expect("/api", nil, 200)
	contains(t, c.expect("/metrics", nil, 200).body, `openclaw_token_bucket_takes_total{bucket="site",result="allowed"} 1`)
	contains(t, send(t, http.MethodGet, "http://"+c.api+"/", "", "Accept", "text/html").header.Get("Content-Type"), "text/html")
	contains(t, c.cli("bucket", "site", "127.0.0.1"), "999")
	c.cli("plan", "block", "ip=203.0.113.7", "abuse")
	c.expect("/api", from("203.0.113.7"), 403)
}

// The forgotten node must be unreachable, so its Caddy is paused.
func TestAForgottenNodeRejoinsItsCluster(t *testing.T) {
	t.Parallel()
	const limits = quota + "gossip: {lease: 1s}\n"
	ordinary := process.Start(t, process.Options{Node: "ordinary", Config: limits})
	first := newInstance(t, limits).run(caddyfile(edge("node first\ngossip $GOSSIP\nvoters 2\njoin "+ordinary.Gossip), limited))
	first.awaitReady()
	second := newInstance(t, limits).run(caddyfile(edge("node second\ngossip $GOSSIP\nvoters 2\njoin "+ordinary.Gossip), limited))
	second.awaitReady()
	shared := func(client string) {
		second.expect("/", from(client), 200)
		eventually(t, "usage on the ordinary node", func() bool {
			return strings.Contains(send(t, http.MethodGet, "http://"+ordinary.HTTP+"/v1/usage?ip="+client, "").body, `"used":1`)
		})
	}
	shared("203.0.113.1")

	must(t, second.child.Pause())
	token := "Bearer " + strings.TrimSpace(read(t, first.dir+"/node/operator.token"))
	eventually(t, "the removal", func() bool {
		return send(t, http.MethodPost, "http://"+first.api+"/-/forget/second", "", "Authorization", token).status < 300
	})
	second.child.Signal(syscall.SIGCONT)
	eventually(t, "a new node", func() bool { return strings.Contains(second.log.String(), "the new node decides requests") })
	second.awaitReady()
	shared("203.0.113.2")
}

func TestAReloadNamesAnUnsetToken(t *testing.T) {
	t.Parallel()
	text := caddyfile(edge(""), limited)
	c := newInstance(t, quota).run(text)
	c.write("edge.yaml", quota+"admin: {token_env: SHOP_TOKEN}\n")
	c.awaitLog("SHOP_TOKEN")
	c.mustReload(text)
	c.awaitLog("Caddy cannot start")
	out, err := c.command("validate", text).CombinedOutput()
	must(t, err)
	contains(t, string(out), "SHOP_TOKEN")
}

func TestUsageSurvivesAKillDuringADownload(t *testing.T) {
	t.Parallel()
	text := caddyfile(edge(""), "openclaw_limit site\nroot * $DIR\nfile_server")
	c := newInstance(t, quota+"persist: {snapshot_every: 5m}\n").run(text)
	must(t, os.Truncate(c.write("film", ""), 1<<30))
	download, err := client.Get("http://" + c.site + "/film")
	must(t, err)
	defer func() { _ = download.Body.Close() }()
	left := c.expect("/edge.yaml", nil, 200, 200, 200).left()
	c.child.Signal(syscall.SIGTERM)
	c.awaitLog("saved usage")
	c.child.Kill()
	c.run(text).awaitReady()
	if got := c.get("/edge.yaml").left(); got != left-1 {
		t.Errorf("%d tokens are left, want %d", got, left-1)
	}
}

func TestTheGuidesClusterStarts(t *testing.T) {
	t.Parallel()
	_, section, _ := strings.Cut(read(t, "cmd/openclaw-edge/docs/integrations/caddy.md"), "## Run a cluster")
	block := func(language string) string {
		_, rest, _ := strings.Cut(section, "```"+language+"\n")
		text, _, _ := strings.Cut(rest, "```")
		return text
	}
	text := strings.ReplaceAll(block("caddyfile"), "/etc/caddy", "$DIR") + "http://$SITE {\nopenclaw_limit per-ip\n}\n"
	onLoopback := strings.NewReplacer("gossip 10.0.1.1:7946", "gossip $GOSSIP", "127.0.0.1:2020", "$API").Replace(text)
	var all []*instance
	for i := range 3 {
		c := newInstance(t, block("yaml"))
		c.write("gossip.key", base64.StdEncoding.EncodeToString([]byte("thirty-two bytes, as from openssl")[:32]))
		onLoopback = strings.ReplaceAll(onLoopback, fmt.Sprintf("10.0.1.%d:7946", i+1), c.gossip)
		all = append(all, c)
	}
	if out, err := all[0].command("validate", text).CombinedOutput(); err != nil { // loopback would need no key
		t.Fatalf("%v\n%s", err, out)
	}
	for i, c := range all {
		c.run(strings.Replace(onLoopback, "{system.hostname}", fmt.Sprint("caddy-", i), 1))
	}
	for _, c := range all {
		c.awaitReady()
	}
	all[0].expect("/", nil, 200)
	eventually(t, "the usage on another Caddy", func() bool {
		return strings.Contains(send(t, http.MethodGet, "http://"+all[2].api+"/v1/buckets/per-ip/127.0.0.1", "").body, "caddy-0")
	})
}
