package setup

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
)

const gossipKeyFile = "gossip.key"

// A ring has the digests of the tokens, gossip keys or CAs that are valid together, in their order.
// Nodes get a change one at a time, so a rotation goes through rings that overlap.
type ring []string

func ringOf[T string | []byte](secrets []T) (r ring) {
	for _, secret := range secrets {
		r = append(r, digest(string(secret)))
	}
	return r
}

func (r ring) has(secret string) bool { return slices.Contains(r, digest(secret)) }

func (r ring) overlaps(other ring) bool {
	return slices.ContainsFunc(r, func(sum string) bool { return slices.Contains(other, sum) })
}

func random() []byte {
	secret := make([]byte, 32)
	rand.Read(secret) // never fails
	return secret
}

// shareSecret shares a file with secrets, which only a new cluster may generate. identify returns
// the secrets in a copy that must match between nodes.
func (g *generator) shareSecret(f *sharedFile, generate func() (string, error), identify func(name string) string) (shared, error) {
	f.sources, f.targets = copiesOf(g.before.Nodes, f.key), copiesOf(g.Nodes, f.key)
	f.mode, f.isSecret = private, true
	s, err := g.share(f)
	switch {
	case err != nil:
		return s, err
	case s.isAmbiguous:
		isOther := func(name string) bool { return !g.dir.isWritten(name) && identify(name) != identify(s.source) }
		if slices.ContainsFunc(f.targets, g.dir.isWritten) && slices.ContainsFunc(f.targets, isOther) {
			return s, fmt.Errorf("the files %s have different secrets; delete all but the right one, so that a new copy matches the cluster's", g.dir.path("*/"+f.key))
		}
	case s.source == "" && !g.isNew():
		return s, fmt.Errorf("%s is missing, and new secrets would not match the cluster's; copy it back from a node", g.dir.path("*/"+f.key))
	case s.source == "":
		if s.text, err = generate(); err != nil {
			return s, err
		}
		s.source = f.targets[0]
		g.Files[f.key] = digest(s.text)
		for _, name := range f.targets {
			g.writeCopy(f, name, s.text)
		}
	}
	return s, nil
}

// gossipKeys returns the keys in a copy of the key file. The first encrypts.
func (g *generator) gossipKeys(name string) (ring, error) {
	c, err := g.parseWith(name, "gossip: {keys_file: %s}")
	return ringOf(c.GossipKeys), err
}

// gossipKey shares the gossip keys, and objects to a step that would split the cluster.
func (g *generator) gossipKey() error {
	var keys ring
	generate := func() (string, error) {
		key := random()
		keys = ringOf([][]byte{key})
		return base64.StdEncoding.EncodeToString(key) + "\n", nil
	}
	identify := func(name string) string { return fmt.Sprint(g.gossipKeys(name)) }
	check := func(name string) error { return g.checkNamed(name, ".gossip.keys_file") }
	s, err := g.shareSecret(&sharedFile{key: gossipKeyFile, check: check}, generate, identify)
	if err != nil || s.isAmbiguous {
		return err
	}
	if keys == nil {
		keys, _ = g.gossipKeys(s.source) // it was validated when it changed
	}
	g.Rings[gossipKeyFile] = keys
	old := g.before.Rings[gossipKeyFile]
	if len(old) == 0 || len(keys) == 0 || slices.Contains(old, keys[0]) && slices.Contains(keys, old[0]) {
		return nil
	}
	return g.object(s.source, "this change would split a running cluster; add the new key below the old one, then move it to the top, then delete the "+
		"old one, and deploy each step", s.isUnanimous)
}

// environment shares the tokens and passwords, and gives callers a token that the nodes accept.
func (g *generator) environment() error {
	c := g.tokenSettings()
	identify := func(name string) string {
		text := g.dir.readText(name)
		return fmt.Sprint(tokens(text, c.APITokenEnv), tokens(text, c.AdminTokenEnv))
	}
	f := &sharedFile{key: environmentFile, check: g.checkEnvironment, common: g.commonEnvironment, compose: g.composeEnvironment}
	s, err := g.shareSecret(f, g.firstEnvironment, identify)
	if err != nil {
		return err
	}
	if g.isAdopted && len(without(g.Nodes, g.before.Nodes)) > 0 {
		g.warn("a new node gets the directory's secrets; if the running nodes have others, copy those back before you start it")
	}
	if _, err := g.rotate(s, c.APIReadTokenEnv, "", ""); err != nil {
		return err
	}

	used := token(g.dir.readText(clientFile), apiTokenEnv)
	next, err := g.rotate(s, c.APITokenEnv, clientFile, used)
	if err != nil {
		return err
	}
	g.maintain(clientFile, "# For applications. List the nearest node first.\n"+g.urlList(g.Nodes)+assignment(apiTokenEnv, next), g.urlList)
	if used != "" && next != used {
		text, _ := g.dir.read(clientFile)
		g.dir.write(clientFile, replaceValue(text, used, next), private)
		g.forCallers = append(g.forCallers, clientFile)
	}

	const adminFile = monitoringDir + "/" + adminTokenFile
	used = strings.TrimSpace(g.dir.readText(adminFile))
	if next, err = g.rotate(s, c.AdminTokenEnv, adminFile, used); next != used {
		g.dir.write(adminFile, next, private)
	}
	return err
}

// rotate returns the token of a variable that callers should use: one that was just added, or else
// the one that they have in their file. It objects to an edit after which nodes would reject them.
func (g *generator) rotate(s shared, variable, file, used string) (string, error) {
	if variable == "" {
		return used, nil
	}
	valid, old := tokens(g.dir.readText(s.source), variable), g.before.Rings[variable]
	g.Rings[variable] = ringOf(valid)
	isRejected := used != "" && !slices.Contains(valid, used)
	hadToken := len(old) > 0 && !old.has("")
	switch {
	case hadToken && (!old.overlaps(ringOf(valid)) || isRejected && old.has(used)):
		harm := fmt.Sprintf("running nodes would reject their callers; set %s=OLD,NEW and deploy that, switch all callers to NEW, and only then remove OLD", variable)
		if file != "" && old.overlaps(ringOf(valid)) {
			harm += fmt.Sprintf(". To undo a rotation, also put OLD back into %s", g.dir.path(file))
		}
		return valid[len(valid)-1], g.object(s.source, harm, s.isUnanimous)
	case isRejected:
		g.warn("%s differs between %s and %s; make them match before you deploy them", variable, g.dir.path(s.source), g.dir.path(file))
	}
	if i := slices.IndexFunc(valid, func(t string) bool { return !old.has(t) }); hadToken && i >= 0 {
		return valid[i], nil
	}
	if used == "" {
		return valid[0], nil
	}
	return used, nil
}

func (g *generator) urlList(nodes []node) string {
	var urls []string
	for _, n := range nodes {
		urls = append(urls, g.Settings.url(n))
	}
	return assignment("OPENCLAW_URLS", strings.Join(urls, ","))
}
