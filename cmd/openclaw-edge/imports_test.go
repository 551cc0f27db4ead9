package main

import (
	"path"
	"slices"
	"strings"
	"testing"
)

// layers is what each package may import of this module. Packages that are not listed go by the
// line of the directory above them. crdt, gossip and persist do not know each other, but for
// crdt/wire and persist/datafile.
var layers = map[string][]string{
	"crdt":    {"crdt/..."},
	"gossip":  {"gossip/protocol", "persist/datafile"},
	"persist": {"persist/...", "crdt/wire"},

	"gossip/protocol": {},

	"node/api":                       {"node/internal/request/key", "node/internal/request/forwarded", "node/internal/request/param"},
	"node/config":                    {"node/internal/settings/expiry", "node/internal/request/netset", "node/internal/settings/datachange", "node/internal/request/key", "crdt/...", "gossip", "persist/...", "node/api", "node/internal/settings/ratetext", "node/internal/settings/jwks"},
	"node/internal/frontend/access":  {"node/api", "node/config"},
	"node/internal/clock/refill":     {"crdt/...", "gossip", "node/internal/peerapi", "node/internal/clock/steady"},
	"node/internal/limit/agreement":  {"crdt/...", "gossip", "node/api", "node/config", "node/internal/peerapi", "node/internal/settings/datachange"},
	"node/internal/clock/timeofday":  {"gossip", "node/internal/clock/refill"},
	"node/internal/replica/items":    {"node/internal/support/bitset"},
	"node/internal/plan":             {"node/internal/request/key", "crdt/...", "node/api", "node/internal/support/bitset", "node/internal/diagnostics/dropped", "node/internal/plan/ledger", "node/internal/plan/plancsv", "node/internal/replica/items", "node/internal/peerapi"},
	"node/internal/limit":            {"node/internal/settings/counter", "node/internal/request/key", "crdt/...", "node/api", "node/internal/plan/ledger", "node/internal/plan", "node/internal/clock/refill", "node/internal/clock/timeofday", "node/internal/limit/match"},
	"node/internal/limiter/hotkeys":  {"crdt", "node/internal/limit"},
	"node/internal/store/refusal":    {"crdt", "node/internal/limit"},
	"node/internal/limiter":          {"node/internal/request/errcode", "node/internal/request/netset", "node/internal/diagnostics/rejections", "node/internal/limiter/denials", "node/internal/support/private", "node/internal/lifecycle/startup", "node/internal/store", "node/internal/request/key", "crdt/...", "gossip", "node/internal/limit/agreement", "node/api", "node/internal/limiter/hotkeys", "node/internal/diagnostics/dropped", "node/internal/plan/ledger", "node/internal/limit", "node/internal/plan", "node/internal/clock/refill", "node/internal/store/refusal", "node/internal/clock/timeofday"},
	"node/internal/reserve":          {"node/internal/support/memory", "node/internal/reserve/compact", "node/internal/reserve/estimate", "node/internal/replica/delta", "node/internal/settings/counter", "node/internal/support/private", "node/internal/store", "crdt/...", "gossip", "node/api", "node/internal/diagnostics/dropped", "node/internal/limit", "node/internal/limiter", "node/internal/clock/refill", "node/internal/peerapi"},
	"node/internal/rating":           {"node/internal/support/memory", "node/internal/rating/ranking", "node/internal/rating/ratingcsv", "node/internal/replica/delta", "node/internal/request/key", "crdt/...", "node/api", "node/internal/decision", "node/internal/diagnostics/dropped", "node/internal/support/private", "node/internal/replica/items", "node/internal/limiter", "node/internal/clock/refill"},
	"node/internal/replica":          {"crdt/...", "gossip", "persist/...", "node/internal/clock/refill", "node/internal/replica", "node/internal/peerapi"},
	"node/internal/frontend/page":    {},
	"node/internal/caller":           {"node/internal/request/netset", "node/internal/request/key", "crdt", "node/api", "node/config", "node/internal/limit", "node/internal/limit/match", "node/internal/request/forwarded", "node/internal/caller/jwt"},
	"node/internal/frontend/httpapi": {"crdt/...", "node/internal/...", "node/internal/frontend/access", "node/internal/limit/agreement", "node/api", "node/internal/caller", "node/config", "node/internal/limiter/hotkeys", "node/internal/limit", "node/internal/limiter", "node/internal/frontend/listen", "node/internal/frontend/page", "node/internal/plan", "node/internal/rating", "node/internal/reserve"},
	"node/internal/frontend/envoy":   {"crdt/...", "node/internal/...", "node/internal/frontend/access", "node/api", "node/config", "node/internal/limit", "node/internal/limiter", "node/internal/reserve"},
	"node/replay":                    {"node/config", "node/internal/accesslog/replay"},
	"node/observe":                   {"node/internal/accesslog/observe"},
	"node/internal/frontend/lane":    {"node/internal/frontend/connmem"},
	"node/internal/frontend/listen":  {"node/internal/diagnostics/handshake", "node/internal/frontend/connmem"},
	"node/internal/frontend/redis":   {"crdt/...", "node/internal/...", "node/internal/frontend/access", "node/api", "node/internal/frontend/httpapi", "node/internal/limit", "node/internal/limiter", "node/internal/reserve"},
	"node/client":                    {"node/internal/request/errcode", "node/api", "node/middleware", "node/internal/request/forwarded", "node/internal/support/guarded", "node/internal/support/delay"},
	"node": {"crdt/...", "node/internal/limit", "node/internal/...", "gossip/...", "persist/...", "node/api", "node/config", "node/internal/frontend/envoy", "node/internal/frontend/httpapi", "node/internal/limiter", "node/middleware", "node/internal/plan", "node/internal/rating",
		"node/internal/clock/refill", "node/internal/replica", "node/internal/reserve", "node/internal/caller", "node/internal/limit/agreement"},

	"node/internal/diagnostics/findings": {"node/internal/settings/expiry", "gossip", "node/internal/diagnostics/rejections", "node/api", "node/internal/lifecycle"},
	"node/internal/server":               {"node/internal/frontend/access", "node/api", "node/config", "node/internal/frontend/envoy", "node/internal/frontend/httpapi", "node/internal/frontend/lane", "node/internal/frontend/listen", "node/internal/frontend/redis", "persist/datafile", "node/internal/diagnostics/...", "node/internal/settings/...", "node/internal/support/...", "node/internal/storage", "node/internal/strict"},
	"node/internal/completeness":         {"gossip/...", "node/config", "node/internal/limiter", "node/internal/clock/refill", "node/internal/lifecycle", "node/internal/peerapi", "node/internal/storage", "node/internal/strict"},
	"node/internal/reserve/compact":      {},
	"node/internal/reserve/estimate":     {},
	"node/internal/lifecycle":            {"gossip/protocol", "node/api"},
	"node/internal/membership":           {"crdt", "node/internal/support/delay", "gossip", "persist/snapshot", "node/api", "node/config", "node/internal/limiter", "node/internal/clock/refill", "node/internal/plan/ledger", "node/internal/lifecycle", "node/internal/peerapi", "node/internal/storage", "node/internal/strict"},

	"node/internal/diagnostics/rejections": {},
	"node/internal/diagnostics/handshake":  {},
	"node/internal/settings/expiry":        {},
	"node/internal/diagnostics/status":     {"gossip", "node/api", "node/internal/peerapi"},

	"node/middleware": {"node/api", "node/internal/support/fallback", "node/internal/request/forwarded", "node/internal/support/guarded"},

	"node/internal/decision":            {"node/internal/request/errcode", "node/internal/diagnostics/rejections", "node/internal/diagnostics/audit", "node/internal/limiter/denials", "node/internal/request/key", "crdt", "node/api", "node/internal/limit", "node/internal/limiter", "node/internal/reserve", "node/internal/limit/match", "node/internal/support/private", "node/internal/settings/ratetext", "node/internal/lifecycle/startup"},
	"node/internal/store":               {"node/internal/support/memory", "node/internal/clock/steady", "node/internal/replica/delta", "node/internal/settings/counter", "crdt", "crdt/reservations", "gossip", "node/internal/limit/agreement", "node/internal/diagnostics/dropped", "node/internal/plan/ledger", "node/internal/limit", "node/internal/plan", "node/internal/clock/refill", "node/internal/store/refusal", "node/internal/peerapi", "persist/snapshot"},
	"node/internal/strict/accountlog":   {"node/internal/request/errcode", "crdt", "gossip", "node/api", "node/internal/account", "node/internal/durable", "node/internal/plan/ledger", "node/internal/strict/...", "node/internal/plan", "node/internal/peerapi"},
	"node/internal/decision/view":       {"crdt", "node/internal/request/key", "node/internal/limit/match", "node/api", "node/internal/limiter/hotkeys", "node/internal/decision", "node/internal/limiter/denials", "node/internal/support/private", "node/internal/limiter"},
	"node/internal/decision/headers":    {"node/internal/support/private", "crdt", "node/api", "node/internal/decision", "node/internal/limit", "node/internal/limiter"},
	"node/internal/plan/ledger":         {"crdt/..."},
	"node/internal/account":             {"node/internal/request/errcode", "node/internal/support/memory", "node/internal/settings/counter", "node/internal/request/key", "crdt", "gossip", "node/api", "node/internal/durable", "node/internal/plan/ledger", "node/internal/support/private", "node/internal/limit", "node/internal/limiter", "node/internal/plan", "node/internal/reserve", "node/internal/peerapi", "node/internal/support/delay"},
	"node/internal/strict":              {"crdt/...", "gossip", "node/api", "node/internal/account", "node/internal/durable", "node/internal/strict/...", "node/internal/support/private", "node/internal/clock/steady", "node/internal/plan", "node/internal/limit", "node/internal/limiter", "node/internal/clock/refill", "node/internal/reserve", "persist/datafile", "node/internal/peerapi"},
	"node/internal/support/private":     {"node/internal/support/memory", "node/internal/diagnostics/rejections", "crdt/...", "node/internal/rating/ratingcsv", "node/api", "node/internal/replica/delta", "node/internal/limiter/denials", "node/internal/lifecycle/startup", "node/internal/store"},
	"node/internal/support/delay":       {},
	"node/internal/clock/steady":        {"crdt"},
	"node/internal/frontend/connmem":    {},
	"node/internal/frontend/drain":      {},
	"node/internal/lifecycle/startup":   {},
	"node/internal/limiter/denials":     {"gossip", "node/api", "node/internal/request/key", "node/internal/limit/match", "node/internal/limit", "node/internal/peerapi"},
	"node/internal/strict/raftlog":      {"crdt/...", "node/internal/durable/numbered", "persist/datafile", "node/internal/support/delay"},
	"node/internal/durable/numbered":    {"persist/datafile"},
	"node/internal/replica/delta":       {"node/internal/support/bitset"},
	"node/internal/support/testhook":    {},
	"node/internal/diagnostics/audit":   {},
	"node/internal/support/bitset":      {},
	"node/internal/diagnostics/dropped": {},
	"node/internal/durable":             {"crdt/...", "gossip", "node/api", "node/internal/diagnostics/dropped", "node/internal/durable/numbered", "node/internal/clock/refill", "node/internal/replica", "persist/datafile"},
	"node/internal/storage":             {"node/internal/lifecycle", "node/internal/replica/delta", "crdt/...", "gossip/...", "persist/...", "node/config", "node/internal/plan", "node/internal/account", "node/internal/diagnostics/dropped", "node/internal/durable", "node/internal/peerapi", "node/internal/store", "node/internal/store/history", "node/internal/strict/...", "node/internal/support/private", "node/internal/limit", "node/internal/limiter", "node/internal/rating", "node/internal/clock/refill", "node/internal/replica", "node/internal/reserve"},
	"node/internal/settings/counter":    {"crdt"},
	"node/internal/store/history":       {"node/internal/settings/counter", "crdt", "node/internal/settings/datachange", "persist/datafile"},
	"node/internal/durable/backup":      {"crdt"},
	"node/internal/request/errcode":     {"node/api"},
	"node/internal/request/key":         {},
	"node/internal/support/fallback":    {},
	"node/internal/support/guarded":     {},
	"node/internal/request/netset":      {"crdt"},
	"node/internal/request/forwarded":   {"node/internal/request/key"},
	"node/internal/plan/plancsv":        {"node/internal/support/memory", "crdt", "node/api", "node/internal/support/sheet"},
	"node/internal/support/sheet":       {},
	"node/internal/limit/match":         {"crdt", "node/api", "node/internal/request/key", "node/internal/request/param"},
	"node/internal/settings/datachange": {"crdt", "node/internal/settings/counter", "node/internal/request/key"},
	"node/internal/core/preview":        {"crdt", "node/api", "node/internal/plan/ledger", "node/internal/settings/datachange", "node/internal/store", "node/internal/limit", "node/internal/plan"},
	"node/internal/settings/ratetext":   {"crdt"},
	"node/internal/rating/ratingcsv":    {"node/internal/support/memory", "crdt/...", "node/api", "node/internal/support/sheet"},
	"node/internal/rating/ranking":      {"crdt/ratings"},
	"node/internal/server/reload":       {"crdt", "gossip", "node/internal/limit/agreement", "node/config", "node/internal/limiter/denials", "node/internal/caller/jwt", "node/internal/webhook"},
	"node/internal/request/param":       {},
	"node/internal/settings/jwks":       {},
	"node/internal/request/observed":    {},
	"node/internal/accesslog/observe":   {"crdt", "node/api", "node/internal/accesslog", "node/internal/request/forwarded", "node/internal/request/observed", "node/internal/request/param"},
	"node/internal/caller/jwt":          {"crdt", "node/api", "node/config", "node/internal/settings/jwks", "node/internal/request/key", "persist/datafile"},
	"node/internal/decision/inbound":    {"node/internal/request/netset", "node/internal/caller/jwt", "node/internal/request/forwarded", "node/internal/request/key", "node/internal/limit/match", "node/api", "node/internal/caller", "node/internal/decision", "node/internal/limit"},
	"node/internal/accesslog":           {"node/internal/request/netset", "node/internal/request/forwarded", "node/internal/request/key"},
	"node/internal/accesslog/replay":    {"node/internal/request/netset", "crdt", "gossip", "node/api", "node/internal/caller", "node/config", "node/internal/accesslog", "node/internal/decision", "node/internal/request/forwarded", "node/internal/decision/inbound", "node/internal/request/key", "node/internal/limit/match", "node/internal/support/private", "node/internal/store", "node/internal/limiter", "node/internal/clock/refill", "node/internal/limiter/denials"},
	"node/internal/strict/stream":       {"gossip"},
	"node/internal/peerapi":             {"gossip"},
	"node/internal/webhook":             {"node/internal/request/key", "crdt", "gossip", "node/config", "node/internal/limit", "node/internal/limiter", "node/internal/plan", "node/internal/clock/refill", "node/internal/reserve", "node/internal/support/delay"},
	"node/internal/waiting":             {"node/internal/request/errcode", "crdt", "gossip", "node/api", "node/internal/decision", "node/internal/waiting/fair", "node/internal/limiter", "node/internal/clock/refill", "node/internal/reserve", "node/internal/peerapi"},
	"node/internal/waiting/fair":        {},
	"node/internal/tests/model":         {},
	"node/internal/tests":               {"crdt/...", "gossip", "persist/...", "node/...", "testnet/..."},

	"testnet": {"crdt/...", "gossip", "persist/...", "node/...", "testnet/...", "alerts/..."},
	"alerts":  {"persist/...", "node/...", "alerts/internal/monitoring"},
	"cmd":     {"node/...", "testnet/...", "alerts/...", "cmd/...", "internal/...", "persist/datafile"},

	"alerts/internal/monitoring": {"node/api", "testnet/program"},

	"cmd/openclaw-testnet":                 {"crdt", "node/...", "testnet/...", "alerts/...", "cmd/...", "persist/datafile"},
	"cmd/openclaw-edge/deploy":             {"node/...", "testnet/...", "alerts/...", "cmd/...", "persist/..."}, // it has only tests
	"cmd/openclaw-edge/internal/impact":    {"crdt", "node/config"},
	"cmd/openclaw-edge/internal/keyprobe":  {},
	"cmd/openclaw-edge/internal/setup":     {"alerts", "node/internal/frontend/access", "node/api", "node/config", "persist/datafile"},
	"cmd/openclaw-edge/internal/envoyconv": {"crdt", "node/api", "node/config"},
}

// Imports point down only. A test may look at its own package from outside, and use testnet
// to build its world.
func TestImportsPointDown(t *testing.T) {
	files := sources(t)
	if len(files) < 100 {
		t.Fatalf("only %d source files found", len(files))
	}
	for name, file := range files {
		layer := path.Dir(name)
		for layers[layer] == nil && layer != "." {
			layer = path.Dir(layer)
		}
		if layer == "." {
			t.Errorf("%s: nobody says what this package may import", name)
			continue
		}
		allowed := slices.Clone(layers[layer])
		if strings.HasSuffix(name, "_test.go") {
			allowed = append(allowed, path.Dir(name), "testnet/...")
			if strings.HasPrefix(layer, "node") {
				allowed = append(allowed, "crdt/...", "gossip", "node/...")
			}
		}
		for _, spec := range file.Imports {
			to, ours := strings.CutPrefix(importPath(spec), module)
			if ours && !slices.ContainsFunc(allowed, func(pattern string) bool { return matches(pattern, to) }) {
				t.Errorf("%s imports %s", name, to)
			}
		}
	}
}

// matches tells whether a pattern names a package: a/... is a and all below it.
func matches(pattern, pkg string) bool {
	top, all := strings.CutSuffix(pattern, "/...")
	return pkg == top || all && strings.HasPrefix(pkg, top+"/")
}
