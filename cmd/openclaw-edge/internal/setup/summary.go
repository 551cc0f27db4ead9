package setup

import (
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// summary describes the cluster, and lists the commands that deploy its files.
func (g *generator) summary() string {
	text := fmt.Sprintf("The files of cluster %s are in %s. Keep that directory private, and back it up.\n", g.Settings.Cluster, g.dir.root)
	for _, n := range g.Nodes {
		text += fmt.Sprintf("  %s, in region %s\n", n.Host, n.Region)
	}
	text += fmt.Sprintf("Applications find the URLs and the API token in %s.\n", g.dir.path(clientFile))
	if !g.Settings.NoTLS {
		text += fmt.Sprintf("They must trust %s.\nThe certificates expire on %s. Before then, run: openclaw-edge init %s --renew\n",
			g.dir.path(caFile), date(g.expires), g.argument(""))
	}
	switch {
	case g.isAdopted:
		text += "\nThe secrets and certificates were recorded as they are. If they differ from those on the machines, copy those back first.\n"
	case len(g.dir.pending) == 0:
		text += "\nNo file has changed since the last run of init.\n"
	case g.isNew():
		text += fmt.Sprintf("\nDefine your limits in %s, and copy them to the other nodes' directories:\n  openclaw-edge init %s\n",
			g.dir.path(g.Nodes[0].file(configFile)), g.argument(""))
	}
	text += fmt.Sprintf("\nDeploy the files to the machines, which need the package and rsync. Without root's login, add --user NAME:\n  %s\n", g.command(deployFile))
	text += "\nOr run these commands, each only after the one before has succeeded:\n" + g.nodeCommands(g.Removed, "reload") +
		g.nodeCommands(g.Nodes, "start") + g.nodeCommands(g.Removed, "stop")
	if len(g.Removed) > 0 {
		text += fmt.Sprintf("\nThat stops %s, so first give callers and load balancers the URLs in %s, or pass --no-stop.\n"+
			"If a removed machine is gone, delete its subdirectory, and run init again.\n", strings.Join(hosts(g.Removed), ", "), g.dir.path(clientFile))
	}
	deploys := fmt.Sprintf("pass --monitor MONITOR to init, and %s deploys the alerts to that machine", deployFile)
	if g.Monitor != "" {
		deploys = fmt.Sprintf("%s deploys the alerts to %s", deployFile, g.Monitor)
	}
	text += fmt.Sprintf(monitoringSteps, g.dir.path(monitoringDir+"/secrets"), deploys, g.argument(monitoringDir))
	slices.Sort(g.forCallers)
	for _, name := range slices.Compact(g.forCallers) {
		text += fmt.Sprintf("\nThen give all callers the new %s.\n", g.dir.path(name))
	}
	text += fmt.Sprintf("\nVerify the cluster:\n  ssh root@%s openclaw-edge status\n", g.Nodes[0].Host)
	if g.Monitor != "" {
		text += fmt.Sprintf("Send a test page to the person on call:\n  openclaw-edge alerts test %s\n", shellWord(net.JoinHostPort(g.Monitor, "9093")))
	}
	return text
}

const monitoringSteps = `
With the files pagerduty_key and slack_url in %s, %s.
This replaces its prometheus.yml and alertmanager.yml, so merge those instead if it monitors anything else. By hand:
  rsync -cr %s/* root@MONITOR:/etc/prometheus/.new/
  ssh root@MONITOR sh /etc/prometheus/.new/install.sh alerts
`

func (g *generator) nodeCommands(nodes []node, action string) (text string) {
	const staging = "/etc/openclaw-edge/.new/"
	for _, n := range nodes {
		host := n.Host
		if strings.Contains(host, ":") {
			host = "[" + host + "]"
		}
		text += fmt.Sprintf("  rsync -c %s/* %s\n", g.argument(n.Host), shellWord("root@"+host+":"+staging))
		text += fmt.Sprintf("  ssh root@%s sh %s%s %s\n", n.Host, staging, installFile, action)
	}
	return text
}

// command returns the path of a script in a form that a shell runs.
func (g *generator) command(name string) string {
	if g.dir.path(name) == name {
		return "./" + name
	}
	return g.argument(name)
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
