package setup

import (
	"fmt"
	"os"
	"path"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/tools"
)

const (
	environmentFile = "environment"
	apiTokenEnv     = "OPENCLAW_API_TOKEN"
	adminTokenEnv   = "OPENCLAW_ADMIN_TOKEN"

	sharedHeading = "\n# The rest is the same on every node.\n"
)

// ownVariables matches the lines of an environment file that differ between nodes, even below
// sharedHeading.
var ownVariables = regexp.MustCompile(`(?m)^[ \t]*OPENCLAW_(NODE|REGION|HTTP|GOSSIP|ADVERTISE)[ \t]*=.*\n`)

func ownEnvironment(n node) string {
	return assignment("OPENCLAW_NODE", n.name()) +
		assignment("OPENCLAW_REGION", n.Region) +
		assignment("OPENCLAW_HTTP", n.listen(httpPort)) +
		assignment("OPENCLAW_GOSSIP", n.listen(gossipPort)) +
		assignment("OPENCLAW_ADVERTISE", n.address(gossipPort))
}

func (g *generator) firstEnvironment() (string, error) {
	text := fmt.Sprintf("OPENCLAW_METRICS_PORT=%d\n# For Envoy on another machine:\n#OPENCLAW_GRPC=0.0.0.0:8081\n", g.Settings.MetricsPort)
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

// splitEnvironment returns a node's own lines, and those that all nodes share.
func (g *generator) splitEnvironment(name string) (own, common string) {
	text := strings.TrimRight(g.dir.readText(name), "\n") + "\n"
	own, common, hasHeading := strings.Cut(text, sharedHeading)
	if !hasHeading {
		own, common = "", text
	}
	if own != "" {
		own = strings.TrimRight(own, "\n") + "\n"
	}
	return own + strings.Join(ownVariables.FindAllString(common, -1), ""), ownVariables.ReplaceAllString(common, "")
}

func (g *generator) commonEnvironment(name string) string {
	_, common := g.splitEnvironment(name)
	return common
}

func (g *generator) composeEnvironment(name, common string) string {
	own, _ := g.splitEnvironment(name)
	if _, exists := g.dir.read(name); !exists {
		own = ownEnvironment(g.Nodes[indexOf(g.Nodes, path.Dir(name))])
	}
	return own + sharedHeading + common
}

// validLine matches what systemd reads as meant. It ignores other lines, such as those with "export".
var validLine = regexp.MustCompile(`^\s*([#;].*|([A-Za-z_]\w*)\s*=.*)?\s*$`)

// checkEnvironment validates a copy. Its errors quote no value.
func (g *generator) checkEnvironment(name string) error {
	text := g.dir.readText(name)
	var variables []string
	for i, line := range strings.Split(text, "\n") {
		m := validLine.FindStringSubmatch(line)
		if m == nil {
			return fmt.Errorf("%s:%d: expected NAME=VALUE", g.dir.path(name), i+1)
		}
		if m[2] != "" {
			variables = append(variables, m[2]+"="+value(text, m[2]))
			defer setVariable(m[2], value(text, m[2]))()
		}
	}
	if err := g.checkFlags(name, variables); err != nil {
		return err
	}
	for _, n := range g.Nodes {
		if n.file(environmentFile) != name && value(text, "OPENCLAW_NODE") == n.name() {
			return fmt.Errorf("%s has the name of node %s; each copy keeps its own name and addresses", g.dir.path(name), n.Host)
		}
	}
	c := g.tokenSettings()
	for _, variable := range []*string{&c.APITokenEnv, &c.APIReadTokenEnv, &c.AdminTokenEnv} {
		if value(text, *variable) == "" { // the service may get it elsewhere
			*variable = ""
		}
	}
	return tools.CheckTokens(&c)
}

// checkFlags validates the variables that stand for a node's flags.
func (g *generator) checkFlags(name string, variables []string) error {
	text := strings.Join(variables, "\n")
	hasPorts := strings.HasSuffix(value(text, "OPENCLAW_HTTP"), fmt.Sprint(":", httpPort)) &&
		value(text, "OPENCLAW_METRICS_PORT") == strconv.Itoa(g.Settings.MetricsPort)
	if !hasPorts {
		g.warn("%s has other ports than %d and %d; keep them right in %s and in %s yourself",
			g.dir.path(name), httpPort, g.Settings.MetricsPort, clientFile, monitoringDir)
	}
	if g.options.CheckFlags == nil {
		return nil
	}
	warnings, err := g.options.CheckFlags(variables, g.dir.path(path.Join(path.Dir(name), configFile)))
	for _, w := range warnings {
		g.warn("%s: %s", g.dir.path(name), w)
	}
	return err
}

// tokenSettings returns the names of the variables that hold the tokens.
func (g *generator) tokenSettings() config.Config {
	c, _, _ := config.Parse(configFile, []byte(g.Config)) // it is valid, but its secrets are missing here
	return config.Config{APITokenEnv: c.APITokenEnv, APIReadTokenEnv: c.APIReadTokenEnv, AdminTokenEnv: c.AdminTokenEnv}
}

// setVariable changes this process's environment until undo. An invalid name stays unset, which its
// reader reports.
func setVariable(name, text string) (undo func()) {
	old, wasSet := os.LookupEnv(name)
	_ = os.Setenv(name, text)
	return func() {
		_ = os.Unsetenv(name)
		if wasSet {
			_ = os.Setenv(name, old)
		}
	}
}

var (
	plainValue = regexp.MustCompile(`^[\w.,:/@%+=\[\]-]*$`)
	escaper    = strings.NewReplacer(`\`, `\\`, `"`, `\"`, `$`, `\$`, "`", "\\`")
	comma      = regexp.MustCompile(`["'\s]*,["'\s]*`)
)

// assignment returns a line that systemd and a shell read alike. It quotes only if it must, because
// Docker keeps quotes.
func assignment(name, value string) string {
	if !plainValue.MatchString(value) {
		value = `"` + escaper.Replace(value) + `"`
	}
	return name + "=" + value + "\n"
}

var (
	// assigns matches a line of systemd's EnvironmentFile. As there, a line with "export" assigns nothing.
	assigns = regexp.MustCompile(`(?m)^[ \t]*(\w+)[ \t]*=[ \t]*(?:"(.*)"|'(.*)'|(.*?))[ \t]*$`)
	escaped = regexp.MustCompile(`\\([\\"$\x60])`) // what needs a backslash between double quotes
)

// Variables returns what an environment file assigns, as systemd reads it.
func Variables(environment string) map[string]string {
	all := map[string]string{}
	for _, m := range assigns.FindAllStringSubmatch(environment, -1) {
		all[m[1]] = escaped.ReplaceAllString(m[2], "$1") + m[3] + m[4]
	}
	return all
}

func value(environment, variable string) string { return Variables(environment)[variable] }

// replaceValue assigns next to each variable of an environment file that has the value old.
func replaceValue(environment, old, next string) string {
	return assigns.ReplaceAllStringFunc(environment, func(line string) string {
		for name, value := range Variables(strings.TrimSpace(line)) {
			if value == old {
				return strings.TrimSuffix(assignment(name, next), "\n")
			}
		}
		return line
	})
}

// token returns the first token in a variable of an environment file.
func token(environment, variable string) string { return tokens(environment, variable)[0] }

func tokens(environment, variable string) []string {
	return comma.Split(value(environment, variable), -1)
}
