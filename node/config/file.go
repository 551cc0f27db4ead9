package config

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"reflect"
	"regexp"
	"strings"
	"time"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/openclaw/edge/crdt"
)

const maxFile = 1 << 20 // a thousand limits have some 200 kB

// Read is the defaults, overlaid with what the file at path says; path "" means the
// defaults alone. The error has a line FILE:LINE:COLUMN: … for each mistake; the
// warnings look the same. A pipe is read once, and later calls use the same text.
func Read(path string) (c Config, warnings []string, err error) {
	c = Default()
	if path == "" {
		return c, nil, nil
	}
	text, err := readConfig(path)
	if err != nil {
		return c, nil, fmt.Errorf("config: %w", err)
	}
	c, warnings, err = Parse(path, text)
	if err := errors.Join(err, c.TLS.check(time.Now())); err != nil {
		return c, warnings, err
	}
	return c, append(warnings, c.TLS.expiryWarnings(time.Now())...), nil
}

// ReadLimits returns the limits and plans of a config file. It ignores the other sections, so the keys and certificates that they name need not exist.
// With an error, it still returns the limits if they form a valid set, as those of a file that the previous release accepted usually do.
func ReadLimits(path string) ([]crdt.Definition, error) {
	text, err := readConfig(path)
	if err != nil {
		return nil, fmt.Errorf("config: %w", err)
	}
	var f fileSchema
	r := &reader{file: path}
	r.read(text, &f)
	r.networks(f.Networks)
	r.names(f.Keys)
	limits := r.limits(f.Limits)
	r.groups(&f, limits)
	limits = append(limits, r.plans(f.Plans, limits)...)
	if _, err := crdt.NewSet(0, 0, limits); err != nil && r.err() != nil {
		return nil, r.err()
	}
	return limits, r.err()
}

// ReadPolicy is like Read, but returns only what decides requests: Limits, LimitsVersion, Discard and TrustedProxies. The secrets and files that other
// sections name need not exist.
func ReadPolicy(path string) (c Config, warnings []string, err error) {
	c = Default()
	text, err := readConfig(path)
	if err != nil {
		return c, nil, fmt.Errorf("config: %w", err)
	}
	var f fileSchema
	r := &reader{file: path}
	r.read(text, &f)
	if len(r.problems) > 0 && reflect.ValueOf(f).IsZero() {
		return c, nil, r.err() // no YAML at all
	}
	c.LimitsVersion = f.Version.or(0)
	r.policy(&f, &c)
	c.Limits = append(c.Limits, r.plans(f.Plans, c.Limits)...)
	return c, r.warnings, r.err()
}

// policy reads the level, the address lists, the trusted proxies, the limits and their groups.
func (r *reader) policy(f *fileSchema, c *Config) {
	r.checkLevel(&f.Level)
	c.Discard = r.discard(f.Discard)
	r.networks(f.Networks)
	c.networkFiles = r.networkFiles
	c.TrustedProxies = r.proxies(f.TrustedProxies, c.TrustedProxies)
	r.names(f.Keys)
	c.Limits = r.limits(f.Limits)
	r.failIfEmpty("groups")
	r.groups(f, c.Limits)
	r.checkBans(f.Limits, c.Limits)
	r.adviseOnBans(f, c)
	r.checkLockouts(f.Limits, c.Limits)
}

// ReadFile is a file's text as its author sees it, however an editor has saved it.
func ReadFile(path string) (text []byte, err error) {
	if text, ok := pipedText(path); ok {
		return text, nil
	}
	return readText(path, maxFile)
}

func readText(path string, maxBytes int) (text []byte, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, explainDenial(err)
	}
	defer f.Close()
	text, err = io.ReadAll(io.LimitReader(f, int64(maxBytes)+1))
	if len(text) > maxBytes {
		err = fmt.Errorf("%s is larger than %d MiB", path, maxBytes>>20)
	}
	text, _, _ = transform.Bytes(unicode.BOMOverride(transform.Nop), text) // it replaces what it cannot decode
	return []byte(unseen.Replace(string(text))), err
}

// unseen is what Windows, old editors and web pages put into a text, and nobody sees.
var unseen = strings.NewReplacer("\ufeff", "", "\u200b", "", "\x1a", "", "\u00a0", " ", "\r\n", "\n", "\r", "\n")

// reasonOnly leaves out a file's path: what the config says there may be a secret in the wrong place.
func reasonOnly(err error) error {
	var e *fs.PathError
	if errors.As(err, &e) {
		return e.Err
	}
	return err
}

// ReadWithoutSecrets is like Read, but does not read the environment variables, key files and certificates that the file names. The result lacks
// their values, so it describes a node but cannot start one.
func ReadWithoutSecrets(path string) (c Config, warnings []string, err error) {
	text, err := readConfig(path)
	if err != nil {
		return Default(), nil, fmt.Errorf("config: %w", err)
	}
	return (&reader{file: path, noSecrets: true}).parse(text)
}

func Parse(path string, text []byte) (Config, []string, error) {
	return (&reader{file: path}).parse(text)
}

func (r *reader) parse(text []byte) (Config, []string, error) {
	c := Default()
	c.File = r.file
	var f fileSchema
	r.read(text, &f)
	if len(r.problems) > 0 && reflect.ValueOf(f).IsZero() {
		return c, nil, r.err() // no YAML at all
	}
	c.LimitsVersion = f.Version.or(0)
	if len(f.Gossip.Join) > 0 && !f.Version.set {
		r.fail(f.Gossip.Join[0].pos, "gossip.join: requires version, which tells nodes whose limits are newest; add `version: 1` at the top level, and increase it with every change")
	}
	c.Cluster = r.label(f.Cluster, c.Cluster, "cluster")
	c.Node = r.label(f.Node, c.Node, "node")
	c.Region = r.label(f.Region, c.Region, "region")
	c.AdminTokenEnv = f.Admin.TokenEnv.or("")
	c.LegacyHeaders = f.LegacyHeaders.or(false)
	c.UnixReset = f.LegacyReset.or("") == "unix"
	if c.UnixReset && !c.LegacyHeaders {
		r.fail(f.LegacyReset.pos, "legacy_reset: requires legacy_headers: true")
	}
	c.LogDenials = f.LogDenials.or(false)
	c.NoFastPath = !f.FastPath.or(true)
	r.policy(&f, &c)
	c.JWT = r.jwt(&f, c.Limits)
	r.api(&f, &c)
	r.gossip(&f, &c)
	r.persist(&f, &c)
	r.requireClusterName(&f, &c)
	r.tls(&f, &c)
	if f.Ratings != nil {
		r.refer(f.Ratings.Limit, f.Ratings.position, "ratings.limit", append(namesOf(c.Limits), groupsOf(c.Limits)...))
		c.RatingsLimit = f.Ratings.Limit.or(c.RatingsLimit)
	}
	r.envoy(&f, &c)
	c.Webhook = r.webhook(f.Webhook)
	c.Limits = append(c.Limits, r.plans(f.Plans, c.Limits)...)
	r.exposed(&f)
	if len(r.problems) == 0 { // the bounds of the whole set, which a node checks when it starts
		if _, err := crdt.NewSet(0, c.LimitsVersion, c.Limits); err != nil {
			r.failSet(err, f.Limits, f.Groups)
		}
	}
	return c, r.warnings, r.err()
}

func (r *reader) label(a at[string], otherwise, path string) string {
	if a.good && !label.MatchString(a.value) {
		r.fail(a.pos, "%s: invalid name %q; %s", path, a.value, labelHelp)
	}
	return a.or(otherwise)
}

var discardEntry = regexp.MustCompile(`^[a-z0-9_.-]{1,64}(@[1-9]\d{0,14})?$`)

// discard reads the list of that name. Its limits need not exist, because the edit may remove them.
func (r *reader) discard(list []at[string]) (entries []string) {
	for _, entry := range list {
		if entry.good && !discardEntry.MatchString(entry.value) {
			r.fail(entry.pos, "discard: invalid entry %q; write the name of a limit, or NAME@VERSION", entry.value)
		}
		entries = append(entries, entry.value)
	}
	return entries
}

// checkLevel accepts only compatibility_level: 2. The setting has no effect, but the previous release
// needs it after a rollback.
func (r *reader) checkLevel(setting *lenient[at[uint64]]) {
	if !setting.isSet() {
		return
	}
	level := at[uint64]{tag: `range:"1..2"`}
	switch err := level.read(setting.node); {
	case err != nil:
		r.fail(level.pos, "compatibility_level: invalid value; use `2`, or remove it")
	case level.value == 1:
		r.fail(level.pos, "compatibility_level: level 1 no longer exists; use `2`, and see docs/changelog.md for what is now rejected")
	}
}
