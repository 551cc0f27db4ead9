package config

import (
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

// A running node parses every change of its file, and must survive any content. The test measures
// allocations, because time depends on the machine. The inputs that used to take a minute or crash
// the node allocated gigabytes.
func TestAnyMegabyteIsReadWithLittleMemory(t *testing.T) {
	tier.Full(t)
	seeds.SkipSlow(t)
	repeat := func(text string) string { return strings.Repeat(text, maxFile/len(text)) }
	numbered := func(before, after string) string {
		var b strings.Builder
		for i := 0; b.Len() < maxFile-len(before+after)-10; i++ {
			b.WriteString(before + strconv.Itoa(i) + after)
		}
		return b.String()
	}
	limits := "limits: [{name: a, capacity: 1, refill_rate: 1}]\n"
	renamed, groups := "limits:\n", "groups:\n" // the limits are renamed, but the groups still refer to the old names
	for i := range 1000 {
		renamed += fmt.Sprintf("  - {name: orders-v2-customer-%d, capacity: 100, refill_rate: 10}\n", i)
		groups += fmt.Sprintf("  g%d: [%s]\n", i, strings.Repeat(fmt.Sprintf("orders-customer-%d, ", i), 16))
	}
	for name, text := range map[string]string{
		"short items":          "limits: [" + repeat("a,"),
		"short mappings":       "limits: [" + repeat("{a: a},"),
		"items on lines":       limits + "trusted_proxies:\n" + repeat("- a\n"),
		"empty items":          repeat("-\n"),
		"empty settings":       numbered("k", ":\n"),
		"empty inner settings": limits + "keys:\n" + numbered("  k", ":\n"),
		"settings":             numbered("k", ": {a: b, c: d, e: [f, g]}\n"),
		"many long lists":      limits + "keys:\n" + numbered("  k", ": ["+strings.Repeat("a,", 3000)+"]\n"),
		"many lists of lines":  numbered("k", ":\n"+strings.Repeat(" -\n", 3000)),
		"renamed limits":       renamed + groups,
		"limits":               "limits:\n" + numbered("  - {name: l", ", capacity: 10, refill_rate: 10}\n"),
		"comments":             limits + repeat("#\n"),
		"colons":               repeat(":"),
		"one word":             repeat("a"),
		"Envoy's rules":        limits + "envoy: {domains: {e: [" + numbered("{match: [{key: a", "}], limit: a},"),
	} {
		t.Run(name, func(t *testing.T) {
			for _, text := range []string{text, text[:len(text)/4]} { // a quarter of the text gets further into the parser before it is rejected
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				_, _, err := Parse("edge.yaml", []byte(text))
				runtime.ReadMemStats(&after)
				if mb := (after.TotalAlloc - before.TotalAlloc) >> 20; mb > 200 {
					t.Errorf("%d bytes took %d MB, and the answer is %v", len(text), mb, err)
				} else {
					t.Logf("%d bytes, %d MB: %.100v", len(text), mb, err)
				}
			}
		})
	}
}

func TestLargestConfigIsRead(t *testing.T) {
	seeds.SkipSlow(t)
	var b strings.Builder
	b.WriteString("limits:\n")
	for i := range 1000 {
		b.WriteString("  # a customer\n  - name: customer-" + strconv.Itoa(i) + `
    key: [{header: X-Org}, {header: Authorization, hash: true}, {path: 2}]
    capacity: 100
    refill_rate: 10
    on_partition: share
    backup: {capacity: 10, refill_rate: 1}
    max_buckets: 1000
    ttl: 10m
    shadow: false
    warn_at: 80%
`)
	}
	b.WriteString("groups:\n")
	for i := range 1000 {
		b.WriteString("  g" + strconv.Itoa(i) + ": [")
		for j := range 16 {
			b.WriteString("customer-" + strconv.Itoa((i+j)%1000) + ", ")
		}
		b.WriteString("]\n")
	}
	if c, _, err := Parse("edge.yaml", []byte(b.String())); err != nil || len(c.Limits) != 1000 {
		t.Fatalf("%d bytes: %v", b.Len(), err)
	}
}
