package setup

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/openclaw/edge/node/config"
)

// fileSetting matches the settings whose value is a path.
var fileSetting = regexp.MustCompile(`[._]file$|\.tls\.(cert|key|ca|client_ca)$`)

// filesIn returns the relative paths in a config, each with its setting, such as ".tls.cert".
func filesIn(text string) map[string]string {
	files := map[string]string{}
	var walk func(setting string, value any)
	walk = func(setting string, value any) {
		switch value := value.(type) {
		case map[string]any:
			for key, child := range value {
				walk(setting+"."+key, child)
			}
		case string:
			if name := path.Clean(value); fileSetting.MatchString(setting) && !path.IsAbs(name) && !isOwn(files[name]) {
				files[name] = setting
			}
		}
	}
	walk("", settingsIn(text))
	return files
}

func settingsIn(text string) (root map[string]any) {
	_ = yaml.Unmarshal([]byte(text), &root) // package config has validated it
	return root
}

// isOwn reports whether a setting names the node's own certificate or key.
func isOwn(setting string) bool { return setting == ".tls.cert" || setting == ".tls.key" }

// isBeside reports whether a path in the config names a file that init can deploy.
func isBeside(name string) bool {
	return path.Base(name) == name && name[0] != '.' && name != installFile
}

// namedFiles gives all nodes the files that the config names beside it.
func (g *generator) namedFiles() error {
	files := filesIn(g.Config)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if !isBeside(name) {
			g.warn("%s names %q, which is hidden or in another directory; copy it to the machines yourself", configFile, name)
			continue
		}
		isOurs := name == gossipKeyFile || name == caFile && !g.Settings.NoTLS
		if !isOwn(files[name]) && !isOurs {
			if err := g.shareNamed(name, files[name]); err != nil {
				return err
			}
		}
		for _, n := range g.recipients() {
			if _, exists := g.dir.read(n.file(name)); !exists {
				g.warn("%s is missing, but %s names it", g.dir.path(n.file(name)), configFile)
			}
		}
	}
	return nil
}

func (g *generator) shareNamed(name, setting string) error {
	s, err := g.share(&sharedFile{
		key: name, sources: copiesOf(g.before.Nodes, name), targets: copiesOf(g.recipients(), name), mode: private,
		check: func(name string) error { return g.checkNamed(name, setting) },
	})
	version := settingsIn(g.before.Config)["version"]
	if err != nil || !s.isEdited || !strings.HasPrefix(setting, ".networks.") || settingsIn(g.Config)["version"] != version {
		return err
	}
	next, _ := version.(int)
	return g.object(s.source,
		fmt.Sprintf("running nodes reject a changed list under the same version; set version: %d in %s", next+1, configFile),
		s.isUnanimous)
}

// checkNamed validates a file as a node would.
func (g *generator) checkNamed(name, setting string) (err error) {
	switch {
	case strings.HasPrefix(setting, ".networks."):
		_, err = g.parseWith(name, "networks: {list: {file: %s}}")
	case setting == ".gossip.keys_file":
		_, err = g.gossipKeys(name)
	case setting == ".jwt.jwks_file":
		_, err = g.parseWith(name, "jwt: {any_audience: true, jwks_file: %s}")
	case setting == ".persist.redis.password_file":
		_, err = g.parseWith(name, "cluster: any\n"+`persist: {redis: {url: "redis://redis.example", password_file: %s}}`)
	case strings.HasSuffix(setting, "ca"), strings.HasSuffix(setting, ".cert"):
		_, err = config.Authorities(g.dir.path(name), []byte(g.dir.readPEM(name)))
	case decodePEM(g.dir.readPEM(name)) == nil && strings.HasSuffix(setting, ".key"):
		err = fmt.Errorf("%s is not a PEM file", g.dir.path(name))
	}
	return err
}

// inConfig matches the place of an error in the config that parseWith makes up.
var inConfig = regexp.MustCompile(`(?m)^.*` + configFile + `:\d+:\d+: (\S+: )?`)

// parseWith reads a file on the disk through a config that names nothing else, because the real one
// may need files and variables of a machine.
func (g *generator) parseWith(name, section string) (config.Config, error) {
	text := exampleLimits + fmt.Sprintf(section, strconv.Quote(path.Base(name)))
	c, _, err := config.Parse(g.dir.path(path.Join(path.Dir(name), configFile)), []byte(text))
	if err != nil {
		return c, errors.New(inConfig.ReplaceAllString(err.Error(), ""))
	}
	return c, nil
}
