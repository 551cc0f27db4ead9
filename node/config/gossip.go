package config

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"time"
	"unicode"

	"github.com/openclaw/edge/gossip"
)

// What a file says of gossip, and who may reach it.

func (r *reader) gossip(f *fileSchema, c *Config) {
	g := &f.Gossip
	for i, a := range g.Join {
		if err := checkAddr(a.value); err != nil && a.good {
			r.fail(a.pos, "gossip.join[%d]: invalid address %q; use HOST:PORT, such as `edge-2.example:7946`", i, a.value)
		}
		c.Join = append(c.Join, a.value)
	}
	r.keys(f, c)
	r.encryption(g, c)
	c.MaxExtrapolation = g.MaxExtrapolation.or(c.MaxExtrapolation)
	c.Lease = g.Lease.or(c.Lease)
	c.ForgetAfter = g.ForgetAfter.or(c.ForgetAfter)
	c.Voters = int(g.Voters.or(0))
	if c.Voters == 2 {
		r.warn(g.Voters.pos, "gossip.voters: two voters have no majority when one fails, and a node that stops gives up its vote; run three")
	}
	c.NoVote = !g.Vote.or(true)
	c.RoundRegion = g.Round.Region.or(c.RoundRegion)
	c.RoundWAN = g.Round.WAN.or(c.RoundWAN)
	for _, d := range []at[time.Duration]{g.Lease, g.MaxExtrapolation, g.Round.WAN, g.Round.Region} {
		if least := max(c.MaxExtrapolation, 2*c.RoundWAN, 2*c.RoundRegion); d.good && c.Lease < least {
			r.fail(d.pos, "gossip.lease: %v is too short, so healthy peers would appear unreachable; use at least `lease: %v`, the longer of max_extrapolation and two gossip rounds",
				c.Lease, least)
			break
		}
	}
}

// keys reads gossip.keys, then gossip.keys_file: the first key encrypts, all decrypt.
func (r *reader) keys(f *fileSchema, c *Config) {
	for i, a := range f.Gossip.Keys {
		if !a.good || r.skips(a) {
			continue
		}
		text := a.value
		if name := variable.FindStringSubmatch(text); name != nil && name[0] == text {
			if text = env(name[1]); text == "" {
				r.fail(a.pos, "gossip.keys[%d]: environment variable %s is empty or not set; set it to a key from `openclaw-edge keygen`", i, name[1])
				continue
			}
		}
		key, err := parseKey(text)
		if err != nil {
			r.fail(a.pos, "gossip.keys[%d]: %v", i, err)
		}
		c.GossipKeys = append(c.GossipKeys, key)
	}
	file := f.Gossip.KeysFile
	if !file.good || r.noSecrets {
		return
	}
	path := file.value
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(r.file), path)
	}
	text, err := ReadFile(path)
	if errors.Is(err, fs.ErrPermission) {
		r.fail(file.pos, "gossip.keys_file: %v", err)
		return
	}
	if err != nil {
		r.fail(file.pos, "gossip.keys_file: %v; use the path of a file with one key per line, from `openclaw-edge keygen`", reasonOnly(err))
		return
	}
	lines := strings.FieldsFunc(comment.ReplaceAllString(string(text), ""), betweenKeys)
	if len(lines) == 0 {
		r.fail(file.pos, "gossip.keys_file: %s contains no keys; add one from `openclaw-edge keygen`", path)
	}
	for i, line := range lines {
		key, err := parseKey(line)
		if err != nil {
			r.fail(file.pos, "gossip.keys_file: key %d of %s: %v", i+1, path, err)
			return // it may be another file, with more of the kind
		}
		c.GossipKeys = append(c.GossipKeys, key)
	}
}

var comment = regexp.MustCompile(`#.*`)

// betweenKeys is what people write around keys, and no key has.
func betweenKeys(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`,;"'`, r) }

func (r *reader) encryption(g *gossipSchema, c *Config) {
	a := g.Encryption
	skipped := r.noSecrets && (len(g.Keys) > 0 || g.KeysFile.set)
	c.GossipEncryption = gossip.Encryption(a.or(""))
	if a.good && len(c.GossipKeys) == 0 && !skipped {
		r.fail(a.pos, "gossip.encryption: requires a gossip key; set gossip.keys or gossip.keys_file, or remove it")
	}
}

// parseKey does not repeat the text: it may be a key with one letter too few.
func parseKey(text string) ([]byte, error) {
	text = strings.TrimFunc(text, betweenKeys) // docker's --env-file keeps quotes
	if n := len(text); n == 22 || n == 43 {    // of 16 or 32 bytes, and a double click has left out the end
		text += "=="[:4-n%4]
	}
	key, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, errors.New("invalid base64; generate a key with `openclaw-edge keygen`")
	}
	return key, gossip.CheckKey(key)
}

// OpenGossip tells whether strangers may reach gossip, and no key keeps them out.
func (c *Config) OpenGossip() bool {
	return len(c.GossipKeys) == 0 && c.Transport == nil && isRemote(c.Gossip)
}

// checkGossip refuses a node whose limits any stranger could change, and says what to write.
func (c *Config) checkGossip() error {
	if c.Insecure || !c.OpenGossip() {
		return nil
	}
	where := "edge.yaml on each node, and start the node with --config edge.yaml:\n  limits: [{name: per-user, capacity: 100, refill_rate: 10}]"
	if c.File != "" {
		where = c.File + " on each node:"
	}
	help := fmt.Sprintf("--gossip %q: this address is reachable from other hosts, but no gossip key is set, so anyone could join the cluster and change its limits.\n"+
		"Generate one key, and copy the file to the config directory of every node:\n  openclaw-edge keygen > gossip.key\n"+
		"Add this to %s\n  gossip:\n    keys_file: gossip.key\n"+
		"If other nodes already run without a key, see `openclaw-edge keygen --help` to enable encryption without downtime.\n"+
		"On a trusted network, pass --insecure to start without a key.", c.Gossip, where)
	return errors.New(help)
}
