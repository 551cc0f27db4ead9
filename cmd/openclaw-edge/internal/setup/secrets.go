package setup

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	environmentFile = "environment"
	gossipKeyFile   = "gossip.key"
	apiTokenEnv     = "OPENCLAW_API_TOKEN"
	adminTokenEnv   = "OPENCLAW_ADMIN_TOKEN"
)

// ownVariables matches the lines of an environment file that differ between nodes.
var ownVariables = regexp.MustCompile(`(?m)^OPENCLAW_(NODE|REGION|HTTP|GOSSIP|ADVERTISE)=.*\n?`)

func ownEnvironment(n node) string {
	return assignment("OPENCLAW_NODE", n.name()) +
		assignment("OPENCLAW_REGION", n.Region) +
		assignment("OPENCLAW_HTTP", n.listen(httpPort)) +
		assignment("OPENCLAW_GOSSIP", n.listen(gossipPort)) +
		assignment("OPENCLAW_ADVERTISE", n.address(gossipPort))
}

// secrets writes the files with the tokens and the gossip key.
func (g *generator) secrets() error {
	environment, err := g.shared(environmentFile, g.firstEnvironment)
	if err != nil {
		return err
	}
	key, err := g.shared(gossipKeyFile, func() (string, error) { return base64.StdEncoding.EncodeToString(random()) + "\n", nil })
	if err != nil {
		return err
	}
	for _, n := range g.Nodes {
		g.dir.create(n.file(environmentFile), ownEnvironment(n)+ownVariables.ReplaceAllString(environment, ""), private)
		g.dir.create(n.file(gossipKeyFile), key, private)
	}
	g.maintain(clientFile, "# For applications. List the nearest node first.\n"+g.urlList(g.Nodes)+assignment(apiTokenEnv, token(environment, apiTokenEnv)), g.urlList)
	g.dir.create(monitoringDir+"/"+adminTokenFile, token(environment, adminTokenEnv), private)
	g.compareSecrets()
	return nil
}

// compareSecrets warns of secrets that do not match the first node's. During a rotation, callers may have any of its tokens.
func (g *generator) compareSecrets() {
	read := func(name string) string {
		text, _ := g.dir.read(name)
		return strings.TrimSpace(text)
	}
	expect := func(matches bool, secret, a, b string) {
		if !matches {
			g.warn("%s differs between %s and %s; make them match before you deploy them", secret, g.dir.path(a), g.dir.path(b))
		}
	}
	environment, key := g.Nodes[0].file(environmentFile), g.Nodes[0].file(gossipKeyFile)
	for _, n := range g.Nodes[1:] {
		expect(read(key) == read(n.file(gossipKeyFile)), "the gossip key", key, n.file(gossipKeyFile))
		other := n.file(environmentFile)
		for _, variable := range []string{apiTokenEnv, adminTokenEnv} {
			expect(slices.Equal(tokens(read(environment), variable), tokens(read(other), variable)), variable, environment, other)
		}
	}
	const adminFile = monitoringDir + "/" + adminTokenFile
	expect(slices.Contains(tokens(read(environment), apiTokenEnv), token(read(clientFile), apiTokenEnv)), apiTokenEnv, environment, clientFile)
	expect(slices.Contains(tokens(read(environment), adminTokenEnv), read(adminFile)), adminTokenEnv, environment, adminFile)
}

// shared returns the file of the first node that has it, so that new nodes get rotated secrets and added variables.
func (g *generator) shared(name string, generate func() (string, error)) (string, error) {
	for _, n := range g.before.Nodes {
		if text, ok := g.dir.read(n.file(name)); ok {
			return text, nil
		}
	}
	if !g.isNew() {
		return "", fmt.Errorf("%s is missing, and new secrets would not match the cluster's; copy it back from a node", g.dir.path("*/"+name))
	}
	return generate()
}

func (g *generator) firstEnvironment() (string, error) {
	text := fmt.Sprintf("\n# The rest is the same on every node.\nOPENCLAW_METRICS_PORT=%d\n# For Envoy on another machine:\n#OPENCLAW_GRPC=0.0.0.0:8081\n", g.Settings.MetricsPort)
	text += "# Close flooded limits near the memory limit of the unit.\nOPENCLAW_MAX_MEMORY=auto\n"
	text += fmt.Sprintf("%s=%x\n%s=%x\n", apiTokenEnv, random(), adminTokenEnv, random())
	for _, store := range []struct{ setting, variable string }{{g.Settings.KVAccount, kvTokenEnv}, {g.Settings.RedisURL, redisPasswordEnv}} {
		switch secret := strings.TrimRight(os.Getenv(store.variable), "\r\n"); {
		case store.setting == "":
		case secret == "":
			g.warn("%s is not set, so the nodes will connect without it", store.variable)
		case strings.ContainsFunc(secret, unicode.IsControl) || !utf8.ValidString(secret):
			return "", fmt.Errorf("%s must be one line of printable text", store.variable)
		default:
			text += assignment(store.variable, secret)
		}
	}
	return text, nil
}

func (g *generator) urlList(nodes []node) string {
	var urls []string
	for _, n := range nodes {
		urls = append(urls, g.Settings.url(n))
	}
	return assignment("OPENCLAW_URLS", strings.Join(urls, ","))
}

func random() []byte {
	secret := make([]byte, 32)
	rand.Read(secret) // never fails
	return secret
}

var (
	plainValue = regexp.MustCompile(`^[\w.,:/@%+=\[\]-]*$`)
	escaper    = strings.NewReplacer(`\`, `\\`, `"`, `\"`, `$`, `\$`, "`", "\\`")
)

// assignment returns a line that systemd and a shell read alike. It quotes only if it must, because Docker keeps quotes.
func assignment(name, value string) string {
	if !plainValue.MatchString(value) {
		value = `"` + escaper.Replace(value) + `"`
	}
	return name + "=" + value + "\n"
}

// token returns the first token in a variable of an environment file.
func token(environment, variable string) string { return tokens(environment, variable)[0] }

var comma = regexp.MustCompile(`\s*,\s*`)

func tokens(environment, variable string) []string {
	var value string
	for line := range strings.Lines(environment) {
		if rest, ok := strings.CutPrefix(strings.TrimPrefix(line, "export "), variable+"="); ok {
			value = strings.Trim(rest, "\"' \r\n")
		}
	}
	return comma.Split(value, -1)
}
