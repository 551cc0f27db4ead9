package setup

import (
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// summary describes the cluster, and lists the commands that deploy what this run has changed.
func (g *generator) summary() string {
	text := fmt.Sprintf("The files of cluster %s are in %s. Keep that directory private, and back it up.\n", g.Settings.Cluster, g.dir.root)
	for _, n := range g.Nodes {
		text += fmt.Sprintf("  %s, in region %s\n", n.Host, n.Region)
	}
	text += fmt.Sprintf("Applications find the URLs and the API token in %s.\n", g.dir.path(clientFile))
	if !g.Settings.NoTLS {
		text += fmt.Sprintf("They must trust %s.\nThe certificates expire on %s. Before then, run: openclaw-edge init %s --renew\n", g.dir.path(caFile), date(g.expires), g.argument(""))
	}
	switch {
	case g.isAdopted:
		text += "\nThe secrets and certificates were recorded as they are. If they differ from those on the machines, copy those back first.\n"
	case len(g.dir.pending) == 0:
		text += "\nNo file has changed.\n"
	case g.isNew():
		text += fmt.Sprintf("\nDefine your limits in %s, and copy them to the other nodes' directories:\n  openclaw-edge init %s\n", g.dir.path(g.Nodes[0].file(configFile)), g.argument(""))
	}
	if commands := g.nodeCommands(); commands != "" {
		text += "\nDeploy the files to the machines, which need the package and rsync:\n" + commands
	}
	if !g.isNew() && !g.options.Renew && slices.Equal(g.Nodes, g.before.Nodes) { // such a run often precedes the first start
		text += "\nFor each HOST that has not started yet, or has missed a change:\n" + g.startCommands(node{Host: "HOST"})
	}
	if len(g.deploy[monitoringDir]) > 0 {
		text += fmt.Sprintf(monitoringSteps, g.dir.path(monitoringDir+"/secrets"), g.argument(monitoringDir))
	}
	for _, name := range g.forCallers {
		text += fmt.Sprintf("\nThen give all callers the new %s.\n", g.dir.path(name))
	}
	return text + fmt.Sprintf("\nVerify the cluster:\n  ssh root@%s openclaw-edge status\n", g.Nodes[0].Host)
}

const monitoringSteps = `
With the files pagerduty_key and slack_url in %s, deploy the alerts to the machine MONITOR.
This replaces its prometheus.yml and alertmanager.yml, so merge those instead if it monitors anything else:
  rsync -cr %s/* root@MONITOR:/etc/prometheus/.new/
  ssh root@MONITOR sh /etc/prometheus/.new/install.sh alerts
`

// nodeCommands copies only the changed files to a running node, so that a renewal does not depend on the others.
func (g *generator) nodeCommands() (text string) {
	running := slices.DeleteFunc(slices.Clone(g.before.Nodes), func(n node) bool { // a node without secrets is new, or its machine is lost
		return g.before.History[n.file(environmentFile)] == nil && g.before.History[n.file(gossipKeyFile)] == nil
	})
	for _, n := range running {
		var files []string
		for _, name := range g.deploy[n.Host] {
			files = append(files, g.argument(name))
		}
		if len(files) > 0 {
			text += installCommands(n, strings.Join(append(files, g.argument(n.file(installFile))), " "), g.action(n))
		}
	}
	for _, n := range without(g.Nodes, running) {
		text += g.startCommands(n)
	}
	for _, n := range without(running, g.Nodes) {
		text += fmt.Sprintf("  ssh root@%s 'openclaw-edge reload && systemctl disable --now openclaw-edge'\n", n.Host)
	}
	return text
}

// action returns what a running node needs to apply its changed files.
func (g *generator) action(n node) string {
	settings := filesIn(g.Config)
	for _, name := range g.deploy[n.Host] {
		name = path.Base(name)
		isReadOnce := name == environmentFile || strings.HasPrefix(settings[name], ".persist.")
		if isReadOnce || name == configFile && needsRestart(g.before.Config, g.Config) {
			return "restart"
		}
	}
	return "reload"
}

func (g *generator) startCommands(n node) string {
	return installCommands(n, g.argument(n.Host)+"/*", "start")
}

func installCommands(n node, files, action string) string {
	const staging = "/etc/openclaw-edge/.new/"
	host := n.Host
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	return fmt.Sprintf("  rsync -c %s %s\n  ssh root@%s sh %s%s %s\n", files, shellWord("root@"+host+":"+staging), n.Host, staging, installFile, action)
}

// argument returns the path of a file in a form that no command takes for a flag or a remote host.
func (g *generator) argument(name string) string {
	file := g.dir.path(name)
	if !filepath.IsAbs(file) && (file[0] == '-' || strings.Contains(file, ":")) {
		file = "./" + file
	}
	return shellWord(file)
}

var plainWord = regexp.MustCompile(`^[\w.:/@-]+$`)

func shellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
