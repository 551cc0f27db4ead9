// Package envoy compares a node that runs a converted config with envoyproxy/ratelimit itself. It
// is a separate module, so that the service stays out of the main go.mod, and testnet/test.sh does
// not run it. It needs redis-server:
//
//	go test -C testnet/envoy -v
//
// ENVOY_SEED selects other random trees. ENVOY_CONFIGS is the absolute path of a directory with
// further config files to compare.
package envoy

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	common "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	types "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"github.com/envoyproxy/ratelimit/src/config"
	"gopkg.in/yaml.v2"
)

// The keys have no underscore, because envoyproxy/ratelimit confuses the descriptors (a_b, c) and
// (a, b_c). The values have wildcards only at the end, because the version under test supports no
// others.
var (
	keys   = []string{"user", "user", "path", "key"}
	values = []string{"", "", "a", "ab", "A", "b|c", " a", "7", "a*", "ab*", "b*", "*"}
	units  = []string{"second", "second", "SECOND", "minute", "hour", "day", "week", "month", "year"}
)

func pick[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }

func newRand(t *testing.T) *rand.Rand {
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("ENVOY_SEED"), "1"), 10, 64)
	check(t, err)
	return rand.New(rand.NewPCG(seed, 0))
}

func randomTree(r *rand.Rand, depth int) (level []config.YamlDescriptor) {
	for range r.IntN(2 * (depth + 1)) {
		d := config.YamlDescriptor{Key: pick(r, keys), Value: pick(r, values), ShadowMode: r.IntN(8) == 0}
		if slices.ContainsFunc(level, func(o config.YamlDescriptor) bool { return o.Key == d.Key && o.Value == d.Value }) {
			continue
		}
		d.ShareThreshold = strings.HasSuffix(d.Value, "*") && r.IntN(2) == 0
		switch n := r.IntN(10); {
		case n == 0:
			d.RateLimit = &config.YamlRateLimit{Unlimited: true}
		case n > 2:
			d.RateLimit = &config.YamlRateLimit{Unit: pick(r, units), RequestsPerUnit: r.Uint32N(6)}
		}
		if depth > 1 && r.IntN(3) > 0 {
			d.Descriptors = randomTree(r, depth-1)
		}
		level = append(level, d)
	}
	return level
}

// randomCall returns a descriptor that mostly follows the tree, and sometimes changes branches or
// leaves it.
func randomCall(r *rand.Rand, level []config.YamlDescriptor) *common.RateLimitDescriptor {
	d := &common.RateLimitDescriptor{}
	// Sometimes send a limit override. It gets its own key, because the service would count an
	// override and a rule in one counter if their windows began together.
	if r.IntN(30) == 0 {
		d.Entries = append(d.Entries, &common.RateLimitDescriptor_Entry{Key: "override", Value: pick(r, values)})
		d.Limit = &common.RateLimitDescriptor_RateLimitOverride{RequestsPerUnit: uint32(len(d.Entries[0].Value)), Unit: types.RateLimitUnit_YEAR}
		return d
	}
	for {
		e := &common.RateLimitDescriptor_Entry{Key: pick(r, keys), Value: pick(r, values)}
		if len(level) > 0 && r.IntN(12) > 0 {
			n := pick(r, level)
			e.Key = n.Key
			if n.Value != "" && r.IntN(6) > 0 {
				e.Value = strings.ReplaceAll(n.Value, "*", pick(r, []string{"", "b", "x/y", "*"}))
			}
			if r.IntN(6) == 0 {
				n = pick(r, level)
			}
			level = n.Descriptors
		}
		d.Entries = append(d.Entries, e)
		if len(level) == 0 && r.IntN(10) > 0 || r.IntN(5) == 0 {
			return d
		}
	}
}

// verdict sends a request, and returns the parts of the response on which the node and the service
// must agree.
func verdict(t *testing.T, server rls.RateLimitServiceClient, q *rls.RateLimitRequest) string {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	a, err := server.ShouldRateLimit(ctx, q)
	check(t, err)
	s := a.Statuses[0]
	if limit := s.CurrentLimit.GetRequestsPerUnit(); limit > 1_000_000 { // converted from per second to per minute, so compare only the codes
		return fmt.Sprint(a.OverallCode, s.Code)
	}
	return fmt.Sprintf("%v %v, %d of %d remain, has limit: %v", a.OverallCode, s.Code, s.LimitRemaining, s.CurrentLimit.GetRequestsPerUnit(), s.CurrentLimit != nil)
}

type counts struct{ domains, calls, denied, abandoned int }

// compare sends the same calls to both servers, in several rounds so that windows of a second end
// between them.
func (c *counts) compare(t *testing.T, r *rand.Rand, roots []config.YamlRoot, ours, theirs rls.RateLimitServiceClient) {
	c.domains += len(roots)
	abandoned := map[string]bool{}
	for range 3 {
		for _, root := range roots {
			for range 40 {
				q := &rls.RateLimitRequest{Domain: root.Domain, Descriptors: []*common.RateLimitDescriptor{randomCall(r, root.Descriptors)}}
				for n := 1 + r.IntN(7); n > 0 && !abandoned[root.Domain]; n-- {
					second := awayFromBoundary()
					got, want := verdict(t, ours, q), verdict(t, theirs, q)
					if time.Now().Unix() != second { // the two servers may have counted the request in different windows
						abandoned[root.Domain] = true
						c.abandoned++
						break
					}
					if got != want {
						tree, _ := yaml.Marshal(root)
						t.Fatalf("%v\n got %s\nwant %s\n%s", q, got, want, tree)
					}
					c.calls++
					if strings.HasPrefix(got, "OVER_LIMIT") {
						c.denied++
					}
				}
			}
		}
	}
}

// awayFromBoundary waits until the time is well inside a second, and returns that second.
func awayFromBoundary() int64 {
	for {
		now := time.Now()
		if ms := now.UnixMilli() % 1000; ms >= 100 && ms < 850 {
			return now.Unix()
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// writeRoots writes a file for each domain, and returns the service's RUNTIME_ROOT.
func writeRoots(t *testing.T, roots []config.YamlRoot) string {
	dir := t.TempDir()
	check(t, os.MkdirAll(filepath.Join(dir, "ratelimit/config"), 0o700))
	for i, root := range roots {
		text, err := yaml.Marshal(root)
		check(t, err)
		check(t, os.WriteFile(filepath.Join(dir, "ratelimit/config", fmt.Sprint(i, ".yaml")), text, 0o600))
	}
	return dir
}

func TestRandomTrees(t *testing.T) {
	r, total := newRand(t), counts{}
	for batch := range 5 {
		t.Run(fmt.Sprint(batch), func(t *testing.T) {
			var roots []config.YamlRoot
			for i := range 20 {
				roots = append(roots, config.YamlRoot{Domain: fmt.Sprint("d", i), Descriptors: randomTree(r, 3)})
			}
			dir := writeRoots(t, roots)
			converted, err := convert(dir)
			check(t, err)
			total.compare(t, r, roots, startNode(t, converted), startService(t, dir))
		})
	}
	t.Logf("%+v", total)
	if total.denied == 0 {
		t.Error("no denial was compared")
	}
}

// withoutInnerWildcards removes the descriptors that have a wildcard before the end of a value,
// which this version of the service does not support.
func withoutInnerWildcards(level []config.YamlDescriptor) (kept []config.YamlDescriptor) {
	for _, d := range level {
		if !strings.Contains(strings.TrimSuffix(d.Value, "*"), "*") {
			d.Descriptors = withoutInnerWildcards(d.Descriptors)
			kept = append(kept, d)
		}
	}
	return kept
}

func TestConfigFiles(t *testing.T) {
	r, total, files := newRand(t), counts{}, 0
	dir := cmp.Or(os.Getenv("ENVOY_CONFIGS"), "testdata")
	check(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".yaml" {
			return err
		}
		converted, err := convert(path)
		if err != nil {
			t.Logf("rejected: %v", err)
			return nil
		}
		files++
		t.Run(filepath.Base(path), func(t *testing.T) {
			text, err := os.ReadFile(path)
			check(t, err)
			var roots []config.YamlRoot
			for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
				var root config.YamlRoot
				if decoder.Decode(&root) != nil {
					break
				}
				root.Descriptors = withoutInnerWildcards(root.Descriptors)
				if root.Domain != "" {
					roots = append(roots, root)
				}
			}
			if len(roots) == 0 {
				t.Fatal("the file has no domain at its top level; extract the config from its ConfigMap")
			}
			total.compare(t, r, roots, startNode(t, converted), startService(t, writeRoots(t, roots)))
		})
		return nil
	}))
	t.Logf("%d files: %+v", files, total)
	if files == 0 {
		t.Errorf("no file in %s was converted", dir)
	}
}
