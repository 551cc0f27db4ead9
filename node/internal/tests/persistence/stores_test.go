package persistence

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/cloudflare"
	"github.com/openclaw/edge/persist/segment"
	"github.com/openclaw/edge/testnet/kv"
	"github.com/openclaw/edge/testnet/memnet"
)

const yearlyQuota = "limits: [{name: calls, key: org, capacity: 1000, window: year}]"

// site is a KV namespace, and the single nodes that save to it.
type site struct {
	t      *testing.T
	net    *memnet.Network
	server *kv.Server
	store  persist.Store // another client of the namespace
	nodes  int
}

func withSite(t *testing.T, story func(*site)) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		s := &site{t: t, net: net, server: kv.New(kv.Config{})}
		var err error
		s.store, err = cloudflare.New(cloudflare.Config{
			AccountID: "account", NamespaceID: "namespace", Token: "token", BaseURL: "http://kv" + kv.BasePath,
			HTTPClient: &http.Client{Transport: s.server.RoundTripper()},
		})
		if err != nil {
			t.Fatal(err)
		}
		story(s)
	})
}

// start starts a node with an empty disk.
func (s *site) start(name string) *harness.Operator {
	m := harness.NewMachine(s.t, s.net, s.nodes, nodetest.Disk(s.t))
	s.nodes++
	m.Config = fixture.WithFile(s.t, m.Config, harness.AccountsFile(1, yearlyQuota))
	m.Config.Node = name
	m.Config.Persist.Backend = config.BackendCloudflare
	m.Config.RoundRegion, m.Config.RoundWAN, m.Config.Tick = time.Second/2, time.Second/2, time.Second/4
	inKV(&m.Config, s.server.RoundTripper())
	m.Start()
	return harness.NewOperator(m)
}

// crash ends a node without a final snapshot in KV.
func (s *site) crash(o *harness.Operator) {
	s.server.Fault(kv.Fault{Kind: kv.Down})
	o.Stop()
	s.server.Heal()
}

// keys returns the stored keys that satisfy a condition, sorted.
func (s *site) keys(condition func(segment.Key) bool) (keys []persist.Entry) {
	for text := range s.server.Dump() {
		if k, err := segment.ParseKey(text); err == nil && condition(k) {
			keys = append(keys, persist.Entry{Key: text})
		}
	}
	slices.SortFunc(keys, func(a, b persist.Entry) int { return strings.Compare(a.Key, b.Key) })
	return keys
}

func (s *site) keysOf(node string) []persist.Entry {
	return s.keys(func(k segment.Key) bool { return k.Node == node })
}

func (s *site) drop(keys []persist.Entry) {
	s.t.Helper()
	if err := s.store.Delete(s.t.Context(), keys); err != nil || len(keys) == 0 {
		s.t.Fatalf("deleting %d keys: %v", len(keys), err)
	}
}

// useAndSave takes one token of each key, and waits for the next snapshot.
func useAndSave(o *harness.Operator) {
	takeFromAll(o, "calls", 1)
	time.Sleep(12 * time.Second)
}

func totalUsed(o *harness.Operator) (used int) {
	for i := range deltaKeys {
		used += 1000 - int(o.Level("calls", org(i)))
	}
	return used
}

func findingOf(o *harness.Operator, id string) (api.Finding, bool) {
	all := o.Cluster().Findings
	i := slices.IndexFunc(all, func(f api.Finding) bool { return f.ID == id })
	if i < 0 {
		return api.Finding{}, false
	}
	return all[i], true
}

func TestASnapshotOrAStopAfterKVWasEmptiedCanBeRestored(t *testing.T) {
	for _, wait := range []time.Duration{0, 80 * time.Second} { // within KV's lag, and after it
		for _, stops := range []bool{false, true} {
			withSite(t, func(s *site) {
				o := s.start("a")
				useAndSave(o)
				s.drop(s.keysOf("a"))
				time.Sleep(wait)
				o.MustTake("calls", org(0), 1)
				o.MustTake("calls", org(1), 1)
				if stops {
					o.Stop()
				} else {
					o.OK("POST /-/snapshot")
					s.crash(o)
				}
				o = s.start("a")
				defer o.Stop()
				if used := totalUsed(o); used != deltaKeys+2 {
					s.t.Errorf("after %v, with a stop: %v: %d of %d takes are restored", wait, stops, used, deltaKeys+2)
				}
			})
		}
	}
}

func TestAMissingValueInKVIsReported(t *testing.T) {
	isBase := func(k segment.Key) bool { return k.Prefix == "rating_bucket" && k.Part == 0 }
	for name, tc := range map[string]struct {
		isLost func(segment.Key) bool
		says   string
	}{
		"nothing":        {nil, ""},
		"a middle delta": {func(k segment.Key) bool { return k.Part == 32769 }, `first="delta `},
		"one base":       {func(k segment.Key) bool { return isBase(k) && k.Segment == "07" }, `first="base 07"`},
		"all bases":      {isBase, `first="base 00"`},
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(s *site) {
				o := s.start("a")
				for range 4 {
					useAndSave(o)
				}
				s.crash(o)
				if tc.isLost != nil {
					s.drop(s.keys(tc.isLost))
				}
				time.Sleep(2 * time.Minute)
				o = s.start("a")
				defer o.Stop()
				isCounted := !strings.Contains(o.Server().Page(), `openclaw_data_dropped_total{kind="segment",reason="missing"} 0`)
				if !strings.Contains(o.Log.String(), tc.says) || isCounted != (tc.isLost != nil) {
					s.t.Errorf("counted: %v; the log:\n%s", isCounted, o.Log)
				}
				if used := totalUsed(o); used != 4*deltaKeys { // the last delta has every bucket
					s.t.Errorf("%d of %d takes are restored", used, 4*deltaKeys)
				}
			})
		})
	}
}

func TestAMissingBaseIsReportedAlthoughNoDeltaHasChangedIt(t *testing.T) {
	withSite(t, func(s *site) {
		o := s.start("a")
		useAndSave(o)
		o.OK("POST /v1/take/calls/"+org(1), "POST /v1/take/calls/"+org(2), "POST /v1/take/calls/"+org(3))
		time.Sleep(12 * time.Second)
		s.crash(o)
		lost := s.keys(func(k segment.Key) bool { return k.Prefix == "rating_bucket" && k.Part == 0 })
		s.drop(lost)
		time.Sleep(2 * time.Minute)
		o = s.start("a")
		defer o.Stop()
		if !strings.Contains(o.Log.String(), fmt.Sprint(" missing=", len(lost), " ")) {
			s.t.Errorf("%d bases are lost; the log:\n%s", len(lost), o.Log)
		}
	})
}

func TestKVIsUsedSoonAfterItsDailyQuotaIsLifted(t *testing.T) {
	withSite(t, func(s *site) {
		o := s.start("a")
		defer o.Stop()
		for _, isAsked := range []bool{false, true} {
			s.server.Fault(kv.Fault{Op: "put", Kind: kv.Failure, Status: http.StatusTooManyRequests, Code: 10048})
			for range 30 {
				useAndSave(o)
			}
			s.server.Heal()
			lifted := time.Now()
			if isAsked {
				o.OK("POST /-/snapshot")
			} else {
				time.Sleep(90 * time.Second)
			}
			if o.Stats().Store.LastSnapshot.Before(lifted) {
				s.t.Errorf("asked: %v: there is no snapshot after %v", isAsked, time.Since(lifted))
			}
		}
	})
}

func TestAnOutageOfTheStoresIsNoLossWhileTheDiskWorks(t *testing.T) {
	withSite(t, func(s *site) {
		o := s.start("a")
		defer o.Stop()
		useAndSave(o)
		s.server.Fault(kv.Fault{Kind: kv.Down})
		for range 15 {
			useAndSave(o)
		}
		f, _ := findingOf(o, "snapshot_too_old")
		if !strings.Contains(f.Problem, "this node's disk has one") || strings.Contains(f.Action, "memory") {
			s.t.Errorf("the finding is %+v", f)
		}
		s.server.Heal()
		time.Sleep(3 * time.Minute)
		if !strings.Contains(o.Log.String(), "store recovered; its reconciliation succeeded") {
			s.t.Errorf("the log:\n%s", o.Log)
		}
		before := o.Log.String()
		time.Sleep(11 * time.Minute)
		if idle := strings.TrimPrefix(o.Log.String(), before); idle != "" {
			s.t.Errorf("an idle node logs:\n%s", idle)
		}
	})
}

func TestValuesOfUnknownWritersStayUntilTheyAreForgotten(t *testing.T) {
	withSite(t, func(s *site) {
		for _, name := range []string{"pod-1", "pod-2"} {
			o := s.start(name)
			useAndSave(o)
			useAndSave(o)
			s.crash(o)
		}
		o := s.start("pod-3")
		time.Sleep(10 * time.Minute)
		f, _ := findingOf(o, "unknown_writers")
		if !slices.Equal(f.Nodes, []string{"pod-1", "pod-2"}) || !strings.Contains(f.Problem, "another cluster") || len(s.keysOf("pod-1")) == 0 {
			s.t.Errorf("the finding is %+v, and pod-1 has %d values", f, len(s.keysOf("pod-1")))
		}
		o.Want("POST /-/forget/pod-9", "^404 ")
		o.Want("POST /-/forget/pod-1", "^200 .*was not a member")
		time.Sleep(5 * time.Minute)
		f, _ = findingOf(o, "unknown_writers")
		if !slices.Equal(f.Nodes, []string{"pod-2"}) || len(s.keysOf("pod-1")) > 0 || len(s.keysOf("pod-2")) == 0 {
			s.t.Errorf("the finding is %+v; pod-1 has %d values, and pod-2 %d", f, len(s.keysOf("pod-1")), len(s.keysOf("pod-2")))
		}
		o.OK("POST /-/forget/pod-2")
		time.Sleep(5 * time.Minute)
		if f, isFound := findingOf(o, "unknown_writers"); isFound || !strings.Contains(o.Log.String(), "reconciliation finished") {
			s.t.Errorf("the finding is %+v; the log:\n%s", f, o.Log)
		}
		s.crash(o)
		o = s.start("pod-3")
		defer o.Stop()
		if used := totalUsed(o); used != 4*deltaKeys {
			s.t.Errorf("%d of %d takes are left", used, 4*deltaKeys)
		}
	})
}

func TestARunningClusterThatSharesAStoreCannotBeForgotten(t *testing.T) {
	harness.LongStory(t)
	for _, after := range []time.Duration{0, 4 * time.Minute} { // while production rereads KV, and afterwards
		withSite(t, func(s *site) {
			staging := s.start("staging")
			defer staging.Stop()
			useAndSave(staging)
			production := s.start("production")
			defer production.Stop()
			time.Sleep(after)
			useAndSave(staging)
			time.Sleep(20 * time.Second)
			stored := len(s.keysOf("staging"))
			production.Want("POST /-/forget/staging", "^409 .*its own Redis database or KV namespace")
			time.Sleep(5 * time.Minute)
			if left := len(s.keysOf("staging")); left < stored {
				s.t.Errorf("%d of staging's %d values are left", left, stored)
			}
		})
	}
}
