package setup

import (
	"cmp"
	_ "embed"
	"fmt"
	"slices"
	"strings"
)

const (
	installFile  = "install.sh"
	deployFile   = "deploy.sh"
	revisionFile = "init.revision" // a node reports it to its peers
	stoppedFile  = ".stopped"      // deploy.sh's copy of the install.sh with which it has stopped a node
)

var (
	//go:embed install.sh
	installScript string // one of the next two follows it
	//go:embed install_node.sh
	nodeScript string
	//go:embed install_monitor.sh
	monitorScript string
	//go:embed deploy.sh
	deployScript string
)

// A revision identifies the files of all nodes. Its number only tells which of two is newer.
type revision struct {
	directory string
	number    int
	digest    string
}

// lastRevision reads the nodes' files and not the state, so that it also finds that of a recovered
// directory. It is zero if there is none.
func (g *generator) lastRevision() (last revision) {
	for _, n := range g.before.Nodes {
		var r revision
		if _, err := fmt.Sscan(g.dir.readText(n.file(revisionFile)), &r.directory, &r.number, &r.digest); err == nil && r.number > last.number {
			last = r
		}
	}
	return last
}

// revise gives all nodes a new revision if a file of any has changed.
func (g *generator) revise() error {
	last := g.lastRevision()
	g.ID = cmp.Or(g.ID, last.directory, fmt.Sprintf("%.8x", random()))
	var files []string
	for _, n := range g.Nodes {
		files = append(files, slices.DeleteFunc(nodeFiles(n, g.Config), func(name string) bool { return name == n.file(revisionFile) })...)
	}
	next := revision{g.ID, last.number, digest(strings.Join(g.digests(files), "\n"))[:8]}
	if next != last {
		next.number++
	}
	for _, n := range g.Nodes {
		g.dir.write(n.file(revisionFile), fmt.Sprintln(next.directory, next.number, next.digest), public)
	}
	return nil
}

// digests returns a line for each of the files that exist.
func (g *generator) digests(names []string) (lines []string) {
	for _, name := range names {
		if text, exists := g.dir.read(name); exists {
			lines = append(lines, digest(text)+" "+name)
		}
	}
	return lines
}

// awaitsStop reports whether deploy.sh has yet to stop a removed node. Deleting its directory says
// that the machine is gone.
func (g *generator) awaitsStop(n node) bool {
	script, exists := g.dir.read(n.file(installFile))
	stopped, _ := g.dir.read(n.file(stoppedFile))
	return exists && script != stopped
}

// scripts records the files, and writes the scripts that deploy them. A removed node's files and
// script stay as the run that removed it has left them, so that it gets no later secret.
func (g *generator) scripts() error {
	for _, n := range g.recipients() {
		g.writeInstall(n.Host, nodeFiles(n, g.Config), !slices.Contains(g.Nodes, n))
	}
	monitoring := g.monitoringFiles()
	g.writeInstall(monitoringDir, append(g.deletedFiles(monitoring), monitoring...), false)
	g.Removed = slices.DeleteFunc(slices.Concat(g.before.Removed, without(g.before.Nodes, g.Nodes)), func(n node) bool {
		return indexOf(g.Nodes, n.Host) >= 0 || !g.awaitsStop(n)
	})
	var files []string // deploy.sh refuses an edit of these that init has not validated
	for _, n := range g.Nodes {
		files = append(append(files, nodeFiles(n, g.Config)...), n.file(installFile))
	}
	if g.Monitor != "" {
		files = append(files, monitoring...)
	}
	g.dir.write(deployFile, fill(deployScript, map[string][]string{
		"NODES": hosts(g.Nodes), "REMOVED": hosts(g.Removed), "MONITOR": {g.Monitor}, "DIGESTS": g.digests(files),
	}), 0o700)
	return nil
}

func (g *generator) writeInstall(machine string, names []string, isRemoved bool) {
	lists := map[string][]string{"ID": {g.ID}, "KNOWN": nil, "OUTDATED": nil, "CONFLICTS": nil, "READ_ONCE": {environmentFile}, "REMAINING": nil}
	add := func(list, line string) { lists[list] = append(lists[list], line) }
	add("ISSUER", g.issuers[machine])
	settings := filesIn(g.Config)
	for _, name := range names {
		local := strings.TrimPrefix(name, machine+"/")
		if g.conflicts[name] && len(g.History[name]) > 0 {
			add("CONFLICTS", local)
		} else if text, exists := g.dir.read(name); exists {
			g.History.add(name, digest(text))
		}
		if strings.HasPrefix(settings[local], ".persist.") {
			add("READ_ONCE", local)
		}
		for _, sum := range g.History[name] {
			add("KNOWN", sum+" "+local)
			if !g.History.isLatest(name, sum) {
				add("OUTDATED", sum+" "+local)
			}
		}
	}
	for _, n := range g.Nodes {
		if isRemoved {
			add("REMAINING", value(g.dir.readText(n.file(environmentFile)), "OPENCLAW_NODE"))
		}
	}
	script := installScript + nodeScript
	if machine == monitoringDir {
		script = installScript + monitorScript
	}
	g.dir.write(machine+"/"+installFile, fill(script, lists), private)
}

// fill replaces each @NAME@ in a script by a word that has one line for each item.
func fill(script string, lists map[string][]string) string {
	var pairs []string
	for name, lines := range lists {
		pairs = append(pairs, "@"+name+"@", shellWord(strings.Join(lines, "\n")))
	}
	return strings.NewReplacer(pairs...).Replace(script)
}

func hosts(nodes []node) (all []string) {
	for _, n := range nodes {
		all = append(all, n.Host)
	}
	return all
}
