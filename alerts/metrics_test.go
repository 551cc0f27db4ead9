package alerts

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const metricsPage = "../cmd/openclaw-edge/docs/reference/metrics.md"

// family is a metric family as the source code declares it.
type family struct {
	name, kind, help string
	labels           []string // sorted
}

// metricSections lists the sections of the metrics reference in order. A family belongs to the
// first section that lists a prefix of its name.
var metricSections = []struct{ title, prefixes, intro string }{
	{"Limits and buckets", "token_bucket_ denials_", ""},
	{"Reservations", "reservations_ idempotency_", ""},
	{"Strict limits", "strict_", "These metrics exist only while the cluster has a [strict limit](../concepts.md#strict-limits)."},
	{"Waiting", "wait", "A duration series appears after the first wait that has its labels."},
	{"Ratings", "ratings_", ""},
	{"Customer data", "customer_ data_dropped", ""},
	{"Webhooks", "webhook_", "These metrics stay at 0 unless [`webhook`](../guides/webhooks.md) is configured."},
	{"JSON Web Tokens", "jwt_", "These metrics exist only if [`jwt`](jwt.md) is configured, and the age only with discovery or `jwks_url`."},
	{"HTTP API", "http_ untrusted_", "A latency series appears after the first request that has its labels."},
	{"gRPC and Envoy", "grpc_ envoy_", "A latency series appears after the first request that has its labels. Descriptors are counted only for limits that an `envoy` rule names."},
	{"Redis port", "redis_", "These metrics exist only if the node runs with `--redis`. A command queued in a transaction is counted when it runs."},
	{"Cluster and gossip", "cluster_ gossip_ replication_ clock_", "Series with a `peer` label exist only while the node has peers."},
	{"Snapshot stores", "store_ snapshot_ reconcile_ disk_ journal_", "Operation counts, latencies, and counts of bytes and values exist only for the stores that are configured."},
	{"Node", "build_ ready load data_incomplete callers_ config_ failover_ connections_ handler_ memory_", ""},
	{"TLS", "tls_", "These metrics exist only if `tls` is configured."},
	{"Exporter", "exporter_", "`openclaw-edge exporter` serves these metrics on port 9101. `target` is the node's address from `--nodes`, and `node` is its name. " +
		"A node that does not respond has no series for readiness, group or disagreement."},
}

// labelValues explains the labels that have a fixed set of values, by family and label. TestDrill
// checks it against running nodes.
var labelValues = map[string]string{
	"token_bucket_takes_total result":   "`allowed`; `rejected` (denied); `backup` (allowed by a backup bucket); `overflow` (allowed by a shared overflow bucket); `shadow` (would have been denied, but the limit is in shadow mode)",
	"denials_total reason":              "`rate_limited`; `blocked`; `exceeds_capacity`; `undecided`; `no_key` (see [the reasons](../operations/troubleshooting.md#find-out-who-is-denied))",
	"token_bucket_evicted_total reason": "`full` (full and idle for its `ttl`); `memory` (evicted early to stay within `max_buckets` or `--max-memory`)",
	"reservations_held state":           "`open`; `settled`; `freed` (expired without a settlement); `waiting` (settled on this node before the reservation arrived)",
	"reservations_fill_ratio bound":     "`node` (all reservations); `key` (unsettled ones of the key that has the most); `waiting` (settlements whose reservation has not arrived)",
	"idempotency_keys_held table":       "`requests`; `quota_resets`",
	"idempotency_keys_limit table":      "`requests`; `quota_resets`",
	"reservations_total result": "`reserved`; `refused` (denied); `renewed`; `settled`; `repeated` (settled again with the same amount); `contradicted` (settled again with a different amount); " +
		"`full` (too many reservations); `freed` (expired, and the estimate was refunded)",
	"reservations_refused_total reason":     "`clock` (expires implausibly late); `memory` (too many reservations)",
	"ratings_requests_total result":         "`counted`; `unchanged` (the vote changed nothing); `limited` (denied by the rate limit); `full` (the vote could not be stored)",
	"ratings_refused_votes_total reason":    "`clock` (dated more than a day ahead); `memory` (too many subjects or votes)",
	"customer_entries table":                "`customers` (plans, blocks and overrides); `grants` (top-ups); `tombstones` (removals and erasures)",
	"jwt_tokens_total result":               "`valid`; `repeated`; `too_large`; `malformed`; `expired`; `not_yet_valid`; `other_issuer`; `other_audience`; `unknown_key`; `bad_signature`; `throttled` (see [the reasons](jwt.md#tokens-that-do-not-count))",
	"webhook_requests_total result":         "`ok` (a 2xx response); `failed`",
	"envoy_descriptors_total result":        "`ok`; `over_limit`; `credited`; `charged`",
	"envoy_requests_total result":           "`ok`; `over_limit`",
	"envoy_unlimited_requests_total reason": "`no_rule` (no descriptor matches a rule); `exempt` (one matches, but its rule or a condition exempts the request)",
	"envoy_unmatched_total missing":         "`domain`; `descriptor` (no rule matches); `limit`",
	"redis_requests_total result":           "`ok`; `denied`; `unauthorized`; `error`",
	"callers_rejected cause":                "`token`; `unknown_limit`; `tls`",
	"denials_spread_total cause":            "`limit`; `ban` (a limit with `count_when`, or a lockout)",
	"callers_rejections_total cause":        "`token`; `unknown_limit`; `tls`",
	"cluster_members state":                 "`alive`; `unreachable`",
	"cluster_refill_speed policy":           "`quorum`; `share`; `open`",
	"gossip_bytes_total direction":          "`sent`; `received`",
	"strict_stream_bytes_total direction":   "`sent`; `received`",
	"gossip_frames_dropped_total reason": "Normal in small numbers: `backlog`, `later`, `receipt`, `send`, `stale_writer`, `unknown`. " +
		"Explained in the [runbook](../../../../alerts/RUNBOOK.md#openclawgossipframesdropped): `cluster`, `garbage`, `impossible`, `key`, `label`, `no_memory`, `old_release`, `outbox`, `oversize`, `queue`, `refused`, `roster`, `streams`",
	"store_operations_total store": "`kv` (Cloudflare KV, or the `local` backend); `redis`; `disk` (the local copy that a node keeps in addition to KV or Redis)",
	"store_operations_total op":    "`put`; `get`; `list`; `delete`",
	"store_operations_total result": "`ok`; `partial` (some keys failed); `failed`; `unknown` (no response); `throttled`; `denied` (wrong credentials or permissions); " +
		"`misconfigured` (no such account, namespace or database); `rejected` (the store will never accept the value)",
	"store_set_aside_total reason":       "`damaged`; `newer` (written by a newer version); `cluster` (written by another cluster); `key` (stored under the wrong key); `refused` (invalid contents)",
	"reconcile_runs_total result":        "`ok`; `failed`",
	"connections_refused_total listener": "`http`; `grpc`; `redis`; `metrics`",
	"connections_refused_total reason":   "`address` (too many connections from one address); `total` (too many in total); `error` (accepting the connection failed)",
	"handler_panics_total front_end":     "`http`; `grpc`; `redis`",
	"exporter_node_disagrees about":      "`members`; `limits`",
	"exporter_polls_total result":        "`ok`; `timeout`; `failed` (connection error); `refused` (an error status, such as 401, or an invalid response)",
}

// labelNotes explains labels whose values are not listed.
var labelNotes = map[string]string{
	"data_dropped_total kind":              "The [runbook](../../../../alerts/RUNBOOK.md#openclawdatadropped) explains each kind and reason",
	"wait_duration_seconds outcome":        "`granted`; `timeout` (no turn by the deadline); `denied` (by a block, or a limit that is not waited for); `canceled`; `full` (too many waiters, or displaced); `shutdown`; `stalled` (the node cannot refill the limit); `error`",
	"http_requests_total route":            "The route pattern, such as `/v1/take/{limit}/{key}`, or `other`",
	"http_request_duration_seconds status": "The status class, such as `2xx`",
	"grpc_request_duration_seconds route":  "The full gRPC method name",
	"redis_requests_total command":         "The command name in lower case, or `unknown`",
}

const metricsIntro = `# Metrics

<!-- Generated from the source code. To update: OPENCLAW_UPDATE=1 go test ./alerts -run TestMetricsReference -->

This page lists the Prometheus metrics of a node and of the exporter, and the recording rules built on them.

A node serves its metrics at ~/metrics~ on ~--metrics-port~ (9100). Nodes and the exporter also export the standard ~go_*~ and ~process_*~ metrics.
To set up scraping and alerts, see [Monitoring](../operations/monitoring.md).

The ~bucket~ label is the name of a **limit**, and ~peer~ is the name of another node. No label contains a bucket key, so the number of series does not grow with the number of clients.
`

func TestMetricsReferenceIsCurrent(t *testing.T) {
	want := renderMetrics(t)
	if os.Getenv("OPENCLAW_UPDATE") == "1" {
		write(t, metricsPage, want)
	}
	got := read(t, metricsPage)
	for name := range declaredFamilies(t) {
		if !strings.Contains(got, "\n| `"+name+"` |") {
			t.Errorf("the metrics reference lacks %s", name)
		}
	}
	if got != want {
		t.Errorf("%s is stale; run: OPENCLAW_UPDATE=1 go test ./alerts -run TestMetricsReference", metricsPage)
	}
}

func renderMetrics(t *testing.T) string {
	t.Helper()
	families, notes := declaredFamilies(t), maps.Clone(labelValues)
	maps.Copy(notes, labelNotes)
	var page strings.Builder
	page.WriteString(strings.ReplaceAll(metricsIntro, "~", "`"))
	for _, section := range metricSections {
		fmt.Fprintf(&page, "\n## %s\n\n", section.title)
		if section.intro != "" {
			page.WriteString(section.intro + "\n\n")
		}
		page.WriteString("| Metric | Type | Labels | Description |\n| --- | --- | --- | --- |\n")
		for _, name := range slices.Sorted(maps.Keys(families)) {
			f, short := families[name], strings.TrimPrefix(name, "openclaw_")
			if !slices.ContainsFunc(strings.Fields(section.prefixes), func(p string) bool { return strings.HasPrefix(short, p) }) {
				continue
			}
			var labels []string
			for _, label := range f.labels {
				labels = append(labels, "`"+label+"`")
				if note, ok := notes[short+" "+label]; ok {
					f.help += fmt.Sprintf("<br>**%s**: %s.", label, note)
					delete(notes, short+" "+label)
				}
			}
			fmt.Fprintf(&page, "| `%s` | %s | %s | %s |\n", name, f.kind, strings.Join(labels, ", "), f.help)
			delete(families, name)
		}
	}
	for name := range families {
		t.Errorf("%s belongs to no section; add its prefix to metricSections", name)
	}
	for key := range notes {
		t.Errorf("%q is explained, but no such metric and label is declared", key)
	}

	page.WriteString("\n## Recording rules\n\nPrometheus computes these series with the [shipped rules](../../../../alerts/rules). " +
		"The dashboard and the runbook use those below. Comments in the rules describe the others, which only alerts read.\n\n| Series | Description |\n| --- | --- |\n")
	queried := regexp.MustCompile(`openclaw:\w+:\w+`).FindAllString(read(t, "RUNBOOK.md")+read(t, "grafana/openclaw-edge.json"), -1)
	queried = append(queried, "openclaw:node:request_rate") // the description of another refers to it
	var text string
	for _, file := range glob(t, "rules/*.yml") {
		text += read(t, file)
	}
	for _, r := range rules(t) {
		if r.Record == "" {
			continue
		}
		m := regexp.MustCompile(`((?: +# .*\n)+) +- record: ` + r.Record + `\n`).FindStringSubmatch(text)
		if m == nil {
			t.Fatalf("%s needs a comment that describes it", r.Record)
		}
		if !slices.Contains(queried, r.Record) {
			continue
		}
		fmt.Fprintf(&page, "| `%s` | %s |\n", r.Record, strings.Join(strings.Fields(strings.ReplaceAll(m[1], "# ", "")), " "))
	}
	return page.String()
}

// declaredFamilies reads the declarations from the source code, because a scrape lacks the families
// that need a particular configuration or a first event.
func declaredFamilies(t *testing.T) map[string]family {
	t.Helper()
	families := map[string]family{}
	for _, dir := range []string{"cmd", "crdt", "gossip", "node", "persist"} {
		err := filepath.WalkDir(filepath.Join("..", dir), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			for _, f := range familiesInFile(t, path) {
				if !strings.HasPrefix(f.name, "openclaw_") || f.help == "" || slices.Contains(f.labels, "") || families[f.name].name != "" {
					t.Errorf("%s: %+v needs a unique openclaw_ name, a help text and labels, all as string literals", path, f)
				}
				families[f.name] = f
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return families
}

var metricConstructor = regexp.MustCompile(`^New(Counter|Gauge|Histogram|Summary|Untyped)(Vec|Func)?$`)

// familiesInFile finds calls of the Prometheus constructors, and of the helper desc(name, help,
// labels...).
func familiesInFile(t *testing.T, path string) (all []family) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	prefix := "openclaw_" // what the package's desc helper prepends
	if file.Name.Name == "exporter" {
		prefix += "exporter_"
	}
	ast.Inspect(file, func(n ast.Node) bool {
		if fn, ok := n.(*ast.FuncDecl); ok && fn.Name.Name == "desc" {
			return false
		}
		call, ok := n.(*ast.CallExpr)
		if !ok {
			return true
		}
		var callee string
		switch fn := call.Fun.(type) {
		case *ast.Ident:
			callee = fn.Name
		case *ast.SelectorExpr:
			callee = fn.Sel.Name
		}
		var f family
		switch m := metricConstructor.FindStringSubmatch(callee); {
		case callee == "desc":
			f = descFamily(prefix+literal(call.Args[0]), literal(call.Args[1]), call.Args[2:])
		case callee == "NewDesc":
			f = descFamily(literal(call.Args[0]), literal(call.Args[1]), elements(call.Args[2]))
		case m != nil && len(call.Args) > 0:
			opts := fields(call.Args[0])
			f = family{name: literal(opts["Name"]), help: literal(opts["Help"]), kind: strings.ToLower(m[1])}
			f.labels = slices.Collect(maps.Keys(fields(opts["ConstLabels"])))
			if m[2] == "Vec" {
				f.labels = append(f.labels, literals(elements(call.Args[1]))...)
			}
		default:
			return true
		}
		slices.Sort(f.labels)
		all = append(all, f)
		return true
	})
	return all
}

// descFamily infers the type from the name, since a prometheus.Desc has none. TestDrill verifies it.
func descFamily(name, help string, labels []ast.Expr) family {
	f := family{name: name, kind: "gauge", help: help, labels: literals(labels)}
	if strings.HasSuffix(name, "_total") {
		f.kind = "counter"
	}
	return f
}

// literal returns the value of a string literal or "" for any other expression.
func literal(e ast.Expr) string {
	lit, ok := e.(*ast.BasicLit)
	if !ok {
		return ""
	}
	s, _ := strconv.Unquote(lit.Value)
	return s
}

func literals(list []ast.Expr) (all []string) {
	for _, e := range list {
		all = append(all, literal(e))
	}
	return all
}

// elements returns the elements of a composite literal, none for nil, and any other expression as
// it is.
func elements(e ast.Expr) []ast.Expr {
	if lit, ok := e.(*ast.CompositeLit); ok {
		return lit.Elts
	}
	if id, ok := e.(*ast.Ident); e == nil || ok && id.Name == "nil" {
		return nil
	}
	return []ast.Expr{e}
}

// fields returns the keyed elements of a struct or map literal.
func fields(e ast.Expr) map[string]ast.Expr {
	all := map[string]ast.Expr{}
	for _, element := range elements(e) {
		if kv, ok := element.(*ast.KeyValueExpr); ok {
			key := literal(kv.Key)
			if id, ok := kv.Key.(*ast.Ident); ok {
				key = id.Name
			}
			all[key] = kv.Value
		}
	}
	return all
}

// checkAgainstReference verifies that every family in a scrape has the type, help, labels and label
// values that the reference gives.
func checkAgainstReference(t *testing.T, scrape string) {
	t.Helper()
	families := declaredFamilies(t)
	found := regexp.MustCompile(`(?m)^# HELP (openclaw_\w+) (.*)\n# TYPE \w+ (\w+)\n((?:\w.*\n)+)`).FindAllStringSubmatch(scrape, -1)
	if len(found) < len(families)*3/4 {
		t.Errorf("only %d of %d families were scraped", len(found), len(families))
	}
	for _, m := range found {
		labels := map[string]bool{}
		for _, pair := range regexp.MustCompile(`(\w+)="([^"]*)"`).FindAllStringSubmatch(m[4], -1) {
			labels[pair[1]] = true
			if values, ok := labelValues[strings.TrimPrefix(m[1], "openclaw_")+" "+pair[1]]; ok && !strings.Contains(values, "`"+pair[2]+"`") {
				t.Errorf("labelValues lacks %s{%s}", m[1], pair[0])
			}
		}
		delete(labels, "le")
		got, want := family{m[1], m[3], m[2], slices.Sorted(maps.Keys(labels))}, families[m[1]]
		if got.kind != want.kind || got.help != want.help || !slices.Equal(got.labels, want.labels) {
			t.Errorf("scraped %+v, but the reference has %+v", got, want)
		}
	}
}
