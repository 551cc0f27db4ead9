package setup

import (
	"fmt"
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
	if len(g.dir.pending) == 0 {
		text += "\nNo file has changed.\n"
	}
	if g.isNew() {
		text += fmt.Sprintf("\nDefine your limits in %s, and copy them to the other nodes' directories:\n  openclaw-edge init %s\n", g.dir.path(g.Nodes[0].file(configFile)), g.argument(""))
	}
	if commands := g.nodeCommands(); commands != "" {
		text += "\nDeploy the files to the machines, which need the package and rsync:\n" + commands
	}
	if !g.isNew() && !g.renew && slices.Equal(g.Nodes, g.before.Nodes) { // such a run often precedes the first start
		text += "\nFor each HOST that has not started yet:\n" + g.startCommands(node{Host: "HOST"})
	}
	if g.isNew() || len(g.dir.changed(monitoringDir)) > 0 {
		text += fmt.Sprintf(monitoringSteps, g.dir.path(monitoringDir+"/secrets/pagerduty_key"), g.argument(monitoringDir))
	}
	return text + fmt.Sprintf("\nVerify the cluster:\n  ssh root@%s openclaw-edge status\n", g.Nodes[0].Host)
}

const monitoringSteps = `
With your pager's key in %s, deploy the alerts to the machine MONITOR.
This replaces its prometheus.yml and alertmanager.yml, so merge those instead if it monitors anything else:
  rsync -bcrpg --chmod=D750,F640 --chown=:prometheus %s/* root@MONITOR:/etc/prometheus/
  ssh root@MONITOR systemctl reload prometheus prometheus-alertmanager
`

// nodeCommands copies only the changed files to a running node, so that a renewal cannot undo a change that was made on the machine.
func (g *generator) nodeCommands() (text string) {
	running := g.before.Nodes
	if g.isNew() {
		running = nil
	}
	for _, n := range running {
		var files []string
		for _, name := range slices.Concat(g.dir.changed(n.Host), g.deploy) {
			if strings.HasPrefix(name, n.file("")) {
				files = append(files, g.argument(name))
			}
		}
		if g.Config != g.before.Config {
			files = append(files, g.argument(n.file(configFile))) // also the copy that was edited
		}
		slices.Sort(files)
		if len(files) > 0 {
			text += copyCommand(n, strings.Join(slices.Compact(files), " "))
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

func (g *generator) startCommands(n node) string {
	return copyCommand(n, g.argument(n.Host)+"/*") + fmt.Sprintf("  ssh root@%s systemctl enable --now openclaw-edge\n", n.Host)
}

// copyCommand uses rsync, which sets the group and the mode of a file before it renames it into place.
func copyCommand(n node, files string) string {
	host := n.Host
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	return fmt.Sprintf("  rsync -cpg --chmod=640 --chown=:openclaw-edge %s %s\n", files, shellWord("root@"+host+":/etc/openclaw-edge/"))
}

// argument returns the path of a file in a form that no command takes for a flag or a remote host.
func (g *generator) argument(name string) string {
	path := g.dir.path(name)
	if !filepath.IsAbs(path) && (path[0] == '-' || strings.Contains(path, ":")) {
		path = "./" + path
	}
	return shellWord(path)
}

var plainWord = regexp.MustCompile(`^[\w.:/@-]+$`)

func shellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
