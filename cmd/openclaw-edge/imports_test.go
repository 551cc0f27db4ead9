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

	"node/api":       {"node/internal/request/key", "node/internal/request/forwarded", "node/internal/request/param"},
	"node/config":    {"node/internal/settings/expiry", "node/internal/request/netset", "node/internal/settings/datachange", "node/internal/request/key", "crdt/...", "gossip", "persist/...", "node/api", "node/internal/settings/ratetext", "node/internal/request/jwks"},
	"node/access":    {"node/api", "node/config"},
	"node/refill":    {"crdt/...", "gossip", "node/internal/peerapi", "node/internal/support/steady"},
	"node/agreement": {"crdt/...", "gossip", "node/api", "node/config", "node/internal/peerapi", "node/internal/settings/datachange"},
	"node/timeofday": {"gossip", "node/refill"},
	"node/items":     {"node/internal/support/bitset"},
	"node/plan":      {"node/internal/request/key", "crdt/...", "node/api", "node/internal/support/bitset", "node/internal/diagnostics/dropped", "node/internal/account/ledger", "node/internal/account/plancsv", "node/items", "node/internal/peerapi"},
	"node/limit":     {"node/internal/store/counter", "node/internal/request/key", "crdt/...", "node/api", "node/internal/account/ledger", "node/plan", "node/refill", "node/timeofday", "node/internal/request/match"},
	"node/hotkeys":   {"crdt", "node/limit"},
	"node/refusal":   {"crdt", "node/limit"},
	"node/limiter":   {"node/internal/request/errcode", "node/internal/request/netset", "node/internal/diagnostics/rejections", "node/internal/diagnostics/denials", "node/internal/support/private", "node/internal/support/startup", "node/internal/store", "node/internal/request/key", "crdt/...", "gossip", "node/agreement", "node/api", "node/hotkeys", "node/internal/diagnostics/dropped", "node/internal/account/ledger", "node/limit", "node/plan", "node/refill", "node/refusal", "node/timeofday"},
	"node/reserve":   {"node/internal/support/memory", "node/internal/compact", "node/internal/estimate", "node/internal/delta", "node/internal/store/counter", "node/internal/support/private", "node/internal/store", "crdt/...", "gossip", "node/api", "node/internal/diagnostics/dropped", "node/limit", "node/limiter", "node/refill", "node/internal/peerapi"},
	"node/rating":    {"node/internal/support/memory", "node/internal/ranking", "node/internal/ratingcsv", "node/internal/delta", "node/internal/request/key", "crdt/...", "node/api", "node/internal/decision", "node/internal/diagnostics/dropped", "node/internal/support/private", "node/items", "node/limiter", "node/refill"},
	"node/replica":   {"crdt/...", "gossip", "persist/...", "node/refill", "node/replica", "node/internal/peerapi"},
	"node/page":      {},
	"node/caller":    {"node/internal/request/netset", "node/internal/request/key", "crdt", "node/api", "node/config", "node/limit", "node/internal/request/match", "node/internal/request/forwarded", "node/internal/request/jwt"},
	"node/httpapi":   {"crdt/...", "node/internal/...", "node/access", "node/agreement", "node/api", "node/caller", "node/config", "node/hotkeys", "node/limit", "node/limiter", "node/listen", "node/page", "node/plan", "node/rating", "node/reserve"},
	"node/envoy":     {"crdt/...", "node/internal/...", "node/access", "node/api", "node/config", "node/limit", "node/limiter", "node/reserve"},
	"node/replay":    {"node/config", "node/internal/accesslog/replay"},
	"node/observe":   {"node/internal/accesslog/observe"},
	"node/lane":      {"node/internal/support/connmem"},
	"node/listen":    {"node/internal/diagnostics/handshake", "node/internal/support/connmem"},
	"node/redis":     {"crdt/...", "node/internal/...", "node/access", "node/api", "node/httpapi", "node/limit", "node/limiter", "node/reserve"},
	"node/client":    {"node/internal/request/errcode", "node/api", "node/middleware", "node/internal/request/forwarded", "node/internal/support/guarded", "node/internal/support/delay"},
	"node": {"crdt/...", "node/limit", "node/internal/...", "gossip/...", "persist/...", "node/api", "node/config", "node/envoy", "node/httpapi", "node/limiter", "node/middleware", "node/plan", "node/rating",
		"node/refill", "node/replica", "node/reserve", "node/caller", "node/agreement"},

	"node/internal/diagnostics/findings": {"node/internal/settings/expiry", "gossip", "node/internal/diagnostics/rejections", "node/api", "node/internal/lifecycle"},
	"node/internal/server":               {"node/access", "node/api", "node/config", "node/envoy", "node/httpapi", "node/lane", "node/listen", "node/redis", "persist/datafile", "node/internal/diagnostics/...", "node/internal/settings/...", "node/internal/support/...", "node/internal/storage", "node/internal/strict"},
	"node/internal/completeness":         {"gossip/...", "node/config", "node/limiter", "node/refill", "node/internal/lifecycle", "node/internal/peerapi", "node/internal/storage", "node/internal/strict"},
	"node/internal/compact":              {},
	"node/internal/estimate":             {},
	"node/internal/lifecycle":            {"gossip/protocol", "node/api"},
	"node/internal/membership":           {"crdt", "node/internal/support/delay", "gossip", "persist/snapshot", "node/api", "node/config", "node/limiter", "node/refill", "node/internal/account/ledger", "node/internal/lifecycle", "node/internal/peerapi", "node/internal/storage", "node/internal/strict"},

	"node/internal/diagnostics/rejections": {},
	"node/internal/diagnostics/handshake":  {},
	"node/internal/settings/expiry":        {},
	"node/internal/diagnostics/status":     {"gossip", "node/api", "node/internal/peerapi"},

	"node/middleware": {"node/api", "node/internal/support/fallback", "node/internal/request/forwarded", "node/internal/support/guarded"},

	"node/internal/decision":            {"node/internal/request/errcode", "node/internal/diagnostics/rejections", "node/internal/diagnostics/audit", "node/internal/diagnostics/denials", "node/internal/request/key", "crdt", "node/api", "node/limit", "node/limiter", "node/reserve", "node/internal/request/match", "node/internal/support/private", "node/internal/settings/ratetext", "node/internal/support/startup"},
	"node/internal/store":               {"node/internal/support/memory", "node/internal/support/steady", "node/internal/delta", "node/internal/store/counter", "crdt", "crdt/reservations", "gossip", "node/agreement", "node/internal/diagnostics/dropped", "node/internal/account/ledger", "node/limit", "node/plan", "node/refill", "node/refusal", "node/internal/peerapi", "persist/snapshot"},
	"node/internal/strict/accountlog":   {"node/internal/request/errcode", "crdt", "gossip", "node/api", "node/internal/account", "node/internal/durable", "node/internal/account/ledger", "node/internal/strict/...", "node/plan", "node/internal/peerapi"},
	"node/internal/decision/view":       {"crdt", "node/internal/request/key", "node/internal/request/match", "node/api", "node/hotkeys", "node/internal/decision", "node/internal/diagnostics/denials", "node/internal/support/private", "node/limiter"},
	"node/internal/decision/headers":    {"node/internal/support/private", "crdt", "node/api", "node/internal/decision", "node/limit", "node/limiter"},
	"node/internal/account/ledger":      {"crdt/..."},
	"node/internal/account":             {"node/internal/request/errcode", "node/internal/support/memory", "node/internal/store/counter", "node/internal/request/key", "crdt", "gossip", "node/api", "node/internal/durable", "node/internal/account/ledger", "node/internal/support/private", "node/limit", "node/limiter", "node/plan", "node/reserve", "node/internal/peerapi", "node/internal/support/delay"},
	"node/internal/strict":              {"crdt/...", "gossip", "node/api", "node/internal/account", "node/internal/durable", "node/internal/strict/...", "node/internal/support/private", "node/internal/support/steady", "node/plan", "node/limit", "node/limiter", "node/refill", "node/reserve", "persist/datafile", "node/internal/peerapi"},
	"node/internal/support/private":     {"node/internal/support/memory", "node/internal/diagnostics/rejections", "crdt/...", "node/internal/ratingcsv", "node/api", "node/internal/delta", "node/internal/diagnostics/denials", "node/internal/support/startup", "node/internal/store"},
	"node/internal/support/delay":       {},
	"node/internal/support/steady":      {"crdt"},
	"node/internal/support/connmem":     {},
	"node/internal/support/drain":       {},
	"node/internal/support/startup":     {},
	"node/internal/diagnostics/denials": {"gossip", "node/api", "node/internal/request/key", "node/internal/request/match", "node/limit", "node/internal/peerapi"},
	"node/internal/strict/raftlog":      {"crdt/...", "node/internal/durable/numbered", "persist/datafile", "node/internal/support/delay"},
	"node/internal/durable/numbered":    {"persist/datafile"},
	"node/internal/delta":               {"node/internal/support/bitset"},
	"node/internal/support/testhook":    {},
	"node/internal/diagnostics/audit":   {},
	"node/internal/support/bitset":      {},
	"node/internal/diagnostics/dropped": {},
	"node/internal/durable":             {"crdt/...", "gossip", "node/api", "node/internal/diagnostics/dropped", "node/internal/durable/numbered", "node/refill", "node/replica", "persist/datafile"},
	"node/internal/storage":             {"node/internal/lifecycle", "node/internal/delta", "crdt/...", "gossip/...", "persist/...", "node/config", "node/plan", "node/internal/account", "node/internal/diagnostics/dropped", "node/internal/durable", "node/internal/peerapi", "node/internal/store", "node/internal/store/history", "node/internal/strict/...", "node/internal/support/private", "node/limit", "node/limiter", "node/rating", "node/refill", "node/replica", "node/reserve"},
	"node/internal/store/counter":       {"crdt"},
	"node/internal/store/history":       {"node/internal/store/counter", "crdt", "node/internal/settings/datachange", "persist/datafile"},
	"node/internal/durable/backup":      {"crdt"},
	"node/internal/request/errcode":     {"node/api"},
	"node/internal/request/key":         {},
	"node/internal/support/fallback":    {},
	"node/internal/support/guarded":     {},
	"node/internal/request/netset":      {"crdt"},
	"node/internal/request/forwarded":   {"node/internal/request/key"},
	"node/internal/account/plancsv":     {"node/internal/support/memory", "crdt", "node/api", "node/internal/support/sheet"},
	"node/internal/support/sheet":       {},
	"node/internal/request/match":       {"crdt", "node/api", "node/internal/request/key", "node/internal/request/param"},
	"node/internal/settings/datachange": {"crdt", "node/internal/store/counter", "node/internal/request/key"},
	"node/internal/settings/preview":    {"crdt", "node/api", "node/internal/account/ledger", "node/internal/settings/datachange", "node/internal/store", "node/limit", "node/plan"},
	"node/internal/settings/ratetext":   {"crdt"},
	"node/internal/ratingcsv":           {"node/internal/support/memory", "crdt/...", "node/api", "node/internal/support/sheet"},
	"node/internal/ranking":             {"crdt/ratings"},
	"node/internal/settings/reload":     {"crdt", "gossip", "node/agreement", "node/config", "node/internal/diagnostics/denials", "node/internal/request/jwt", "node/internal/webhook"},
	"node/internal/request/param":       {},
	"node/internal/request/jwks":        {},
	"node/internal/request/observed":    {},
	"node/internal/accesslog/observe":   {"crdt", "node/api", "node/internal/accesslog", "node/internal/request/forwarded", "node/internal/request/observed", "node/internal/request/param"},
	"node/internal/request/jwt":         {"crdt", "node/api", "node/config", "node/internal/request/jwks", "node/internal/request/key", "persist/datafile"},
	"node/internal/request/inbound":     {"node/internal/request/netset", "node/internal/request/jwt", "node/internal/request/forwarded", "node/internal/request/key", "node/internal/request/match", "node/api", "node/caller", "node/internal/decision", "node/limit"},
	"node/internal/accesslog":           {"node/internal/request/netset", "node/internal/request/forwarded", "node/internal/request/key"},
	"node/internal/accesslog/replay":    {"node/internal/request/netset", "crdt", "gossip", "node/api", "node/caller", "node/config", "node/internal/accesslog", "node/internal/decision", "node/internal/request/forwarded", "node/internal/request/inbound", "node/internal/request/key", "node/internal/request/match", "node/internal/support/private", "node/internal/store", "node/limiter", "node/refill", "node/internal/diagnostics/denials"},
	"node/internal/strict/stream":       {"gossip"},
	"node/internal/peerapi":             {"gossip"},
	"node/internal/webhook":             {"node/internal/request/key", "crdt", "gossip", "node/config", "node/limit", "node/limiter", "node/plan", "node/refill", "node/reserve", "node/internal/support/delay"},
	"node/internal/waiting":             {"node/internal/request/errcode", "crdt", "gossip", "node/api", "node/internal/decision", "node/internal/waiting/fair", "node/limiter", "node/refill", "node/reserve", "node/internal/peerapi"},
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
	"cmd/openclaw-edge/internal/setup":     {"alerts", "node/access", "node/api", "node/config", "persist/datafile"},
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
