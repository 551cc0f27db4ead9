package config

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/seeds"
)

const usesList = "networks: {bots: {file: bots.txt}}\nlimits: [{name: a, key: ip, capacity: 1, window: day, exempt: bots}]\n"

// withList writes a config file and bots.txt beside it, and returns the path of the first.
func withList(t *testing.T, config, list string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{"edge.yaml": config, "bots.txt": list} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "edge.yaml")
}

// addressLines returns a list of addresses that are step apart.
func addressLines(count, step int) string {
	var lines strings.Builder
	for i := range count {
		fmt.Fprintf(&lines, "198.18.%d.%d\n", i*step/256, i*step%256)
	}
	return lines.String()
}

func TestANameStandsForItsMergedAddressesInEveryReader(t *testing.T) {
	const settings = `
trusted_proxies: [127.0.0.1, LIST]
limits:
  - {name: a, key: ip, capacity: 1, window: day, exempt: [LIST]}
  - {name: b, key: ip, capacity: 1, window: day, when: {ip: [LIST]}}
  - {name: c, key: ip, capacity: 1, window: day, unless: {ip: [LIST]}}
  - {name: d, key: ip, capacity: 1, window: day, lockout: 1h, count_when: {ip: [LIST]}}`
	want, _, err := Parse("", []byte(strings.ReplaceAll(settings, "LIST", `192.0.2.0/24, "2001:db8::1"`)))
	if err != nil {
		t.Fatal(err)
	}
	path := withList(t, "networks: {all: [bots, 192.0.2.64/26], bots: {file: bots.txt}}"+strings.ReplaceAll(settings, "LIST", "192.0.2.128/25, all"),
		"2001:db8::1\n192.0.2.0/26\n")
	for i, read := range []func(string) (Config, []string, error){Read, ReadPolicy, ReadWithoutSecrets} {
		got, _, err := read(path)
		if err != nil || !reflect.DeepEqual(got.Limits, want.Limits) || !slices.Equal(got.TrustedProxies, want.TrustedProxies) {
			t.Errorf("reader %d: %v, %+v, %v", i, got.TrustedProxies, got.Limits, err)
		}
	}
	if got, err := ReadLimits(path); err != nil || !reflect.DeepEqual(got, want.Limits) {
		t.Errorf("%+v, %v", got, err)
	}
}

// Merging them would change the hash of released configs.
func TestAddressesWithoutANameAreNotMerged(t *testing.T) {
	c, _, err := Parse("", []byte("limits: [{name: a, key: ip, capacity: 1, window: day, exempt: [192.0.2.1, 192.0.2.0], when: {ip: [192.0.2.3, 192.0.2.2]}}]"))
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(c.Limits[0].Exempt, c.Limits[0].When[0].Networks); got != "[192.0.2.1/32 192.0.2.0/32] [192.0.2.2/32 192.0.2.3/32]" {
		t.Error(got)
	}
}

func TestListFiles(t *testing.T) {
	for list, want := range map[string]string{
		"\ufeff# bots\r\n\r\n 192.0.2.0/25 ; SBL1\r\n\t192.0.2.128/25#caf\xe9": "[192.0.2.0/24]",
		"\xff\xfe1\x00.\x002\x00.\x003\x00.\x004\x00":                          "[1.2.3.4/32]",
		"\"192.0.2.0\",,\r::ffff:192.0.2.1\r":                                  "[192.0.2.0/31]",
		"2001:DB8::1\n2001:db8:0:1::1":                                         "[2001:db8::/63]",
		addressLines(16384, 1):                                                 "[198.18.0.0/18]",
		addressLines(4000, 2):                                                  " 198.18.31.62/32]",
		addressLines(4001, 2):                                                  "exempt: has 4001 networks after merging; the maximum is 4000",
		strings.Repeat("#", maxNetworkFile+1):                                  "larger than 8 MiB",
		"":                                                                     "bots.txt:1: the list is empty",
		"# nothing\n":                                                          "bots.txt:1: the list is empty",
		"\n<!DOCTYPE html>":                                                    "bots.txt:2: this is HTML",
		`{"prefixes": []}`:                                                     "bots.txt:1: JSON",
		"192.0.2.1\r\n192.0.2":                                                 `bots.txt:2: invalid address "192.0.2"`,
		"192.0.2.1, 192.0.2.2":                                                 "bots.txt:1: invalid address",
		"192.0.2.1;192.0.2.2":                                                  "bots.txt:1: invalid address",
		"c2VjcmV0":                                                             "bots.txt:1: invalid address; write",
		"::/0":                                                                 "bots.txt:1: ::/0 covers every address",
		"::ffff:0:0/96":                                                        "covers every address",
		"192.0.2.0/2":                                                          "bots.txt:1: 192.0.2.0/2 has bits beyond",
		"192.0.2.1\n8.0.0.0/6":                                                 "bots.txt:2: 8.0.0.0/6 has private addresses",
	} {
		c, warnings, err := Read(withList(t, usesList, list))
		got := fmt.Sprint(warnings, err)
		if err == nil && len(warnings) == 0 {
			got = fmt.Sprint(c.Limits[0].Exempt)
		}
		isValid := strings.HasSuffix(want, "]") || strings.Contains(want, "private")
		if !strings.Contains(got, want) || isValid != (err == nil) {
			t.Errorf("%.60q: got %.300s, want %s", list, got, want)
		}
	}
}

func TestMistakesAroundLists(t *testing.T) {
	seeds.SkipSlow(t)
	for _, c := range []struct{ old, new, want string }{
		{"bots.txt", "gone.txt", "gone.txt"},
		{"bots.txt", ".", "not a regular file"},
		{"bots.txt", `"https://lists.example/a"`, "URLs are not supported"},
		{"{file: bots.txt}", "bots.txt", "{file: PATH}"},
		{"{file: bots.txt}", "[]", "needs either"},
		{"{file: bots.txt}", "null", "needs either"},
		{"bots.txt", "bots.txt, addresses: 192.0.2.1", "needs either"},
		{"{file: bots.txt}", "[b], b: [bots]", "includes itself"},
		{"{bots:", "{192.0.2.1: [192.0.2.2], bots:", "invalid name"},
		{"exempt: bots", "when: {ip: bot}", "a name from networks (bots)"},
		{"exempt: bots", "when: {ip: [bots, 192.0.2.1]}", "when.ip: has 4001"},
		{"limits:", "trusted_proxies: [bots, 192.0.2.1]\nlimits:", "trusted_proxies: has 4001"},
		{"limits: [{name: a, key: ip", "keys: {net: {ip: true, ipv4_prefix: 24}}\nlimits: [{name: a, key: net", "198.18.0.0/32 in bots is only a part"},
		{"exempt: bots", "exempt: [bots" + strings.Repeat(", bots", 3000) + "]", "more than 1000000 networks"},
	} {
		_, _, err := Read(withList(t, strings.Replace(usesList, c.old, c.new, 1), addressLines(4000, 2)))
		if got := fmt.Sprint(err); !strings.Contains(got, c.want) || strings.Contains(got, "\n") {
			t.Errorf("%.60s: got %s, want only %s", c.new, got, c.want)
		}
	}
}

func FuzzNetworkFile(f *testing.F) {
	f.Add("# bots\n192.0.2.0/25 ; a\n192.0.2.128/25\n\"2001:db8::1\",\n::ffff:10.0.0.1")
	f.Add("<html>\n0.0.0.0/0")
	f.Fuzz(func(t *testing.T, text string) {
		set, _, err := parseNetworkFile(text)
		if (err == nil) != (len(set) > 0) {
			t.Fatalf("%v, %v", set, err)
		}
		if err != nil {
			return
		}
		lines := strings.Split(text, "\n")
		for _, line := range lines {
			if network, ok := parseNet(line); ok && !set.Contains(network.Addr()) {
				t.Errorf("%v lacks %s", set, line)
			}
		}
		slices.Reverse(lines)
		if reversed, _, err := parseNetworkFile(strings.Join(lines, "\n")); err != nil || !slices.Equal(reversed, set) {
			t.Errorf("%v, but in reverse order %v, %v", set, reversed, err)
		}
	})
}
