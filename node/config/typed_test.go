package config

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
)

// The settings that are replicated as text fit into the wire format together, even with their
// longest values.
func TestNewSettingsFitTogether(t *testing.T) {
	for _, window := range []string{"window: 23h, time_zone: UTC", "window: month, starts: 28"} {
		c, _, err := Parse("", fmt.Appendf(nil, "limits: [{name: u, capacity: 5000, counts: a_name_of_24_letters_xyz, warn_at: [96%%, 97%%, 98%%, 99%%, 100%%], %s}]", window))
		if err == nil {
			_, err = crdt.NewSet(0, 1, c.Limits)
		}
		if err != nil {
			t.Errorf("%s: %v", window, err)
		}
	}
}

// Unambiguous variants of a file, as people, Windows and templates write them, all parse to the
// same config.
func TestFilesAsPeopleTypeThem(t *testing.T) {
	clean, _, err := Parse("", []byte("legacy_headers: true\nlimits:\n  - {name: u, capacity: 5000, window: day, warn_at: 80%}\n  - {name: r, capacity: 100, refill_rate: 10, on_partition: open}\n"))
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{
		"legacy_headers: true\r\nlimits:\r\n  - {name: u, capacity: 5000, window: day, warn_at: 80%}\r\n  - {name: r, capacity: 100, refill_rate: 10, on_partition: open}\r\n",
		"legacy_headers: True\nlimits:\n  - {name: u, capacity: \"5000\", window: Day, warn_at: 80 %}\n  - {name: r, capacity: 1e+02, refill_rate: 10r/s, on_partition: Open}\n",
		"legacy_headers: \"true\"\nlimits:\n  - {name: u, capacity: 5k, window: DAY, warn_at: \"80%\"}\n  - {name: r, capacity: 1_00, refill_rate: 600/min, on_partition: open}\n",
	} {
		if c, _, err := Parse("", []byte(text)); err != nil || !reflect.DeepEqual(c, clean) {
			t.Errorf("%s%v\n%+v\nwant %+v", text, err, c.Limits, clean.Limits)
		}
	}
	const form = "limits: [{name: u, capacity: 5000, window: %s, warn_at: %s}, {name: m, capacity: 1, window: month%s}]"
	clean, _, err = Parse("", fmt.Appendf(nil, form, "5h", "[80%, 95%]", ""))
	if err != nil || clean.Limits[0].Window.String() != "5h" {
		t.Fatal(clean.Limits, err)
	}
	for _, typed := range [][3]string{{"5 h", "[95%, 80%]", ", starts: 1"}, {"5H", "[0.8, 0.95]", ""}, {`"5 hours"`, `["80 %", 95%, 80%]`, `, starts: "1"`}} {
		if c, _, err := Parse("", fmt.Appendf(nil, form, typed[0], typed[1], typed[2])); err != nil || !reflect.DeepEqual(c, clean) {
			t.Errorf("%s: %v\n%+v\nwant %+v", typed, err, c.Limits, clean.Limits)
		}
	}
	for typed, want := range map[string]string{"key: IP": "ip", "key: Global": "global", `key: " ip "`: "ip", "key: [Customer, Ip]": "customer:header=X-User-ID+ip"} {
		c, _, err := Parse("", fmt.Appendf(nil, "limits: [{name: u, capacity: 1, refill_rate: 1, %s}]\nkeys: {customer: {header: X-User-ID}}\n"+
			"gossip: {keys: [MDEyMzQ1Njc4OWFiY2RlZg==], encryption: Send}\npersist: {kv: {backend: None}}", typed))
		if err != nil || c.Limits[0].Key != want || c.GossipEncryption != gossip.Send || c.Persist.Backend != BackendNone {
			t.Errorf("%s: %v %+v", typed, err, c)
		}
	}
	if _, _, err := Parse("", []byte("limits: []\x00")); err == nil || !strings.Contains(err.Error(), "save it as UTF-8") {
		t.Error(err)
	}
	for _, text := range []string{"1.5", "-1", "1k5", "1e99", "", "5 000"} {
		if n, ok := parseWhole(text); ok {
			t.Errorf("%q is %d", text, n)
		}
	}
}

// One mistake causes a single error line, which says how to fix it.
func TestOneMistakeIsOneLine(t *testing.T) {
	for text, want := range map[string]string{
		"limits: [{name: a, capacity: Infinity, refill_rate: 1}]":                              `invalid value "Infinity"; use an integer`,
		"limits: [{name: a, capacity: 1, refill_rate: 1, key: address, exempt: [10.0.0.0/8]}]": `unknown key "address"`,
		"// ours\n{\"limits\": [{\"name\": \"a\", \"capacity\": 1, \"refill_rate\": 1}]}":      "comments start with #",
	} {
		if _, _, err := Parse("", []byte(text)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s:\n%v", text, err)
		}
	}
}

// An error shortens a very long value, so that the name of the setting and the advice stay readable.
func TestALongValueDoesNotHideWhatToWrite(t *testing.T) {
	long := strings.Repeat("ä", 100_000)
	for _, text := range []string{"limits: [{name: " + long + ", capacity: 1, refill_rate: 1}]", "limits: [{name: a, capacity: " + long + ", refill_rate: 1}]"} {
		_, _, err := Parse("", []byte(text))
		message := fmt.Sprint(err)
		hasSettingAndAdvice := strings.Contains(message, "limits[0].") && strings.Contains(message, "; use ")
		if err == nil || len(message) > 1100 || !hasSettingAndAdvice || !utf8.ValidString(message) {
			t.Errorf("%.2000v", err)
		}
	}
}

// Invisible changes to a file, as made by Windows, old editors, web pages and `cat`, do not affect
// the result.
func TestFilesAreReadHoweverTheyWereSaved(t *testing.T) {
	in16 := func(order binary.AppendByteOrder, mark string) func(string) string {
		return func(text string) string {
			var b []byte
			for _, unit := range utf16.Encode([]rune(mark + text)) {
				b = order.AppendUint16(b, unit)
			}
			return string(b)
		}
	}
	swap := func(pairs ...string) func(string) string { return strings.NewReplacer(pairs...).Replace }
	clean := map[string]string{
		"edge.yaml":  "limits:\n  - {name: a, capacity: 1, refill_rate: 1} # für alle\ngossip: {keys_file: gossip.key}\ntls: {cert: edge.pem, key: edge.key, client_ca: ca.pem}\n",
		"gossip.key": "MDEyMzQ1Njc4OWFiY2RlZg==\nZmVkY2JhOTg3NjU0MzIxMA==\n",
	}
	clean["edge.pem"], clean["edge.key"] = selfSigned(t, "edge")
	one, _ := selfSigned(t, "one")
	other, _ := selfSigned(t, "other")
	clean["ca.pem"] = one + other
	for way, save := range map[string]func(string) string{
		"clean":                 func(text string) string { return text },
		"UTF-8 with a mark":     func(text string) string { return "\ufeff" + text },
		"PowerShell's >":        in16(binary.LittleEndian, "\ufeff"),
		"UTF-16, big end first": in16(binary.BigEndian, "\ufeff"),
		"Windows":               swap("\n", "\r\n"),
		"an old Mac":            swap("\n", "\r"),
		"a web page":            swap(" ", "\u00a0", "-----BEGIN CERTIFICATE", "\u200b-----BEGIN CERTIFICATE"),
		"copy a+b":              func(text string) string { return text + "\x1a" },
		"spaces at the ends":    swap("\n", " \t\n"),
		"no last end of line":   strings.TrimSpace,
	} {
		dir := t.TempDir()
		for name, text := range clean {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(save(text)), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		c, _, err := Read(filepath.Join(dir, "edge.yaml"))
		if err != nil || len(c.Limits) != 1 || len(c.GossipKeys) != 2 || string(c.GossipKeys[0]) != "0123456789abcdef" {
			t.Errorf("%s: %v %q", way, err, c.GossipKeys)
			continue
		}
		if got := authorities(t, &c.TLS); got != 2 {
			t.Errorf("%s: %d authorities of clients, not 2", way, got)
		}
	}
	path := filepath.Join(t.TempDir(), "edge.yaml")
	for _, order := range []binary.AppendByteOrder{binary.LittleEndian, binary.BigEndian} {
		if err := os.WriteFile(path, []byte(in16(order, "")(clean["edge.yaml"])), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, _, err := Read(path); err == nil || !strings.Contains(err.Error(), "save it as UTF-8") {
			t.Errorf("UTF-16 without a mark: %v", err)
		}
	}
}

// Every certificate in a file is loaded. If one were skipped, its clients would be rejected without
// any explanation.
func TestEachCertificateOfAFileCounts(t *testing.T) {
	one, key := selfSigned(t, "one")
	other, _ := selfSigned(t, "other")
	dir := t.TempDir()
	files := TLS{Cert: filepath.Join(dir, "edge.pem"), Key: filepath.Join(dir, "edge.key"), ClientCA: filepath.Join(dir, "ca.pem")}
	write := func(path, text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(files.Cert, one)
	write(files.Key, key)
	for way, text := range map[string]string{
		"joined without an end of line": strings.TrimSpace(one) + other,
		"indented, as in a secret":      "  " + strings.ReplaceAll(one+other, "\n", "\n  "),
		"explained":                     "subject=one\n" + one + "\nsubject=other\n" + other,
	} {
		write(files.ClientCA, text)
		if authorities(t, &files) != 2 {
			t.Errorf("%s: %d authorities, not 2", way, authorities(t, &files))
		}
	}
	for text, want := range map[string]string{
		"": "is empty", "0\x82\x01": "is not a PEM file", one + strings.Replace(other, "-----END", "----END", 1): "1 of 2 PEM blocks can be decoded",
	} {
		write(files.ClientCA, text)
		if err := files.check(time.Now()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, not %q", text, err, want)
		}
	}
}

func TestKeysAreReadWithWhatPeopleWriteAroundThem(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("GOSSIP_KEY", `"MDEyMzQ1Njc4OWFiY2RlZg=="`)
	for _, text := range []string{
		"# of May\nMDEyMzQ1Njc4OWFiY2RlZg==\n\nZmVkY2JhOTg3NjU0MzIxMA== # the old one\n",
		`"MDEyMzQ1Njc4OWFiY2RlZg==", 'ZmVkY2JhOTg3NjU0MzIxMA=='`,
		"MDEyMzQ1Njc4OWFiY2RlZg\nZmVkY2JhOTg3NjU0MzIxMA", // without padding, as when the key is selected with a double click
	} {
		if err := os.WriteFile(filepath.Join(dir, "gossip.key"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		c, _, err := Parse(filepath.Join(dir, "edge.yaml"), []byte("limits: [{name: a, capacity: 1, refill_rate: 1}]\ngossip: {keys: [\"${GOSSIP_KEY}\"], keys_file: gossip.key}"))
		if err != nil || fmt.Sprintf("%s", c.GossipKeys) != "[0123456789abcdef 0123456789abcdef fedcba9876543210]" {
			t.Errorf("%s: %v %s", text, err, c.GossipKeys)
		}
	}
}

func TestVariablesFromAnEnvFileOfDocker(t *testing.T) {
	for saved, want := range map[string]string{
		"s3cret": "s3cret", `"s3cret"`: "s3cret", "'s3cret'\r": "s3cret", "s3cret'": "s3cret'", `"`: `"`, "": "",
	} {
		t.Setenv("SECRET", saved)
		if got := (&Persist{TokenEnv: "SECRET"}).APIToken(); got != want {
			t.Errorf("%q is read as %q", saved, got)
		}
	}
}

// authorities returns the number of client certificate authorities that a node loads from these files.
func authorities(t *testing.T, files *TLS) int {
	t.Helper()
	texts, err := files.Read()
	if err != nil {
		t.Fatal(err)
	}
	c, _, err := files.Parse(texts, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	//lint:ignore SA1019 it is no pool of the system
	return len(c.ClientCAs.Subjects()) //nolint:staticcheck // as above
}

func selfSigned(t *testing.T, name string) (cert, key string) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	form := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, form, form, &private.PublicKey, private)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})), string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}))
}
