// Package setup generates the files of a production cluster, for openclaw-edge init.
//
//	DIR/init.json     the nodes and settings of earlier runs
//	DIR/deploy.sh     makes the machines run these files
//	DIR/ca.key        signs the nodes' certificates
//	DIR/ca.pem        for applications, with client.env
//	DIR/HOST/         that machine's /etc/openclaw-edge
//	DIR/monitoring/   /etc/prometheus
//
// Every run does the same. It creates the files that are missing, with the secrets of those that
// exist, and updates the lists of nodes. A file that machines share is validated when one copy has
// changed, and replaces the other copies (see sharedFile). A file that comes from this release is
// written again unless it was edited (see generate). The run writes nothing until all input has
// been checked, and repeating an interrupted one completes it.
//
// A run cannot know what the machines have. So deploy.sh copies all files to each, and install.sh
// decides there what they need. That script has the digests of all versions that the directory has
// had, and replaces no other file.
package setup

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Names in DIR besides those of the hosts.
const (
	stateFile     = "init.json"
	caFile        = "ca.pem"
	caKeyFile     = "ca.key"
	clientFile    = "client.env"
	monitoringDir = "monitoring"
)

// Options say what a run should do.
type Options struct {
	Settings
	Dir    string
	Nodes  []string // REGION=HOST; those that Dir lacks are added
	Remove []string // hosts
	Names  []string // DNS names or IP addresses to add to all certificates

	Monitor string // the host for DIR/monitoring from now on; noMonitor for none, and "" for no change

	// These are also the three steps that replace the CA.
	NewCA    bool // add a CA, which issues all later certificates
	Renew    bool // issue all certificates again
	RetireCA bool // remove all other CAs

	// CheckFlags validates a node's variables, each NAME=VALUE, which are also in this process's
	// environment meanwhile. It may be nil.
	CheckFlags func(variables []string, configFile string) (warnings []string, err error)
}

func (o *Options) changesCertificates() bool {
	return o.NewCA || o.Renew || o.RetireCA || len(o.Names) > 0
}

// Report is the result of a run. It contains no secret.
type Report struct {
	Text     string // what the directory holds, and the next commands
	Warnings []string
}

// state is the content of stateFile.
type state struct {
	Settings Settings `json:"settings"`
	Nodes    []node   `json:"nodes"`
	Config   string   `json:"config"` // edge.yaml as last distributed; empty until a run has completed

	Files map[string]string `json:"files,omitempty"` // digests of the shared files, as last distributed

	// Directories of 57bd7ac lack these.
	ID        string            `json:"id,omitempty"`                // random; tells a machine which directory its files are from
	Names     []string          `json:"certificate_names,omitempty"` // see Options.Names
	Templates map[string]string `json:"templates,omitempty"`         // digests of the generated files, without their lists of nodes
	Rings     map[string]ring   `json:"rings,omitempty"`
	History   history           `json:"history,omitempty"`

	// Directories of 5f0db28 lack these.
	Removed []node `json:"removed,omitempty"` // the nodes that deploy.sh has yet to stop
	Monitor string `json:"monitor,omitempty"`
}

func (s state) encode() string {
	text, _ := json.MarshalIndent(s, "", "  ") // these types cannot fail
	return string(text) + "\n"
}

// generator is one run.
type generator struct {
	state
	before  state
	options Options
	dir     *directory
	now     time.Time

	isAdopted  bool              // the directory had files, but no history
	expires    time.Time         // of the certificate that expires first
	conflicts  map[string]bool   // edited copies that differ from each other, and are not deployed
	issuers    map[string]string // by host, the end of the base64 of the CA that has signed its certificate
	forCallers []string          // the files that applications need again
	warnings   []string
}

// Run creates or updates the directory. The first run reads the stores' secrets from the environment.
func Run(o Options, now time.Time) (Report, error) {
	g, err := plan(o, now)
	if err != nil {
		return Report{}, err
	}
	if err := g.dir.commit(); err != nil {
		return Report{}, err
	}
	return Report{g.summary(), g.warnings}, nil
}

// plan prepares all writes in memory.
func plan(o Options, now time.Time) (*generator, error) {
	if o.Dir == "" || strings.Contains(filepath.Base(o.Dir), "=") {
		return nil, errors.New("the first argument must be a directory, as in: openclaw-edge init production eu=edge-1.example")
	}
	changesCA := o.NewCA || o.RetireCA
	if o.Renew && changesCA || o.NewCA && o.RetireCA {
		return nil, errors.New("--new-ca, --renew and --retire-ca are three steps; pass one, and deploy it before the next")
	}
	g := &generator{options: o, dir: newDirectory(o.Dir), now: now, conflicts: map[string]bool{}, issuers: map[string]string{}}
	steps := []func() error{
		g.load, g.ignoreInGit, g.configs, g.environment, g.gossipKey, g.certificates,
		g.namedFiles, g.checkStart, g.monitoring, g.checkMonitoring, g.revise, g.scripts,
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return nil, cmp.Or(g.dir.err, err)
		}
	}
	g.dir.write(stateFile, g.encode(), private)
	return g, g.dir.err
}

// load combines the options with the state of earlier runs.
func (g *generator) load() (err error) {
	o := &g.options
	if err := g.readState(); err != nil {
		return err
	}
	if o.or(g.before.Settings) != g.before.Settings {
		return fmt.Errorf("%s was created with other flags; omit them, and edit its files", o.Dir)
	}
	if g.before.History == nil && !g.isNew() {
		g.isAdopted = true
		g.beginHistory()
	}
	if g.before.Rings == nil {
		g.before.Rings = map[string]ring{}
	}
	g.state = state{
		Settings: g.before.Settings, Config: g.before.Config, ID: g.before.ID, Names: g.before.Names, History: history{}, Monitor: g.before.Monitor,
		Files: map[string]string{}, Templates: map[string]string{}, Rings: maps.Clone(g.before.Rings),
	}
	maps.Copy(g.History, g.before.History)
	if err := g.setMonitor(); err != nil {
		return err
	}
	for _, text := range o.Names {
		name, err := parseHost(text)
		if err != nil {
			return fmt.Errorf("--cert-name: %w", err)
		}
		if !slices.Contains(g.Names, name) {
			g.Names = append(g.Names, name)
		}
	}
	if g.Nodes, err = changeNodes(g.before.Nodes, o.Nodes, o.Remove); err == nil {
		g.warnOfLayout()
	}
	if len(g.Nodes) > len(g.before.Nodes) && len(o.Remove) == 0 { // a removal has its own advice
		g.forCallers = append(g.forCallers, clientFile)
	}
	return err
}

// readState sets g.before.
func (g *generator) readState() error {
	if text, ok := g.dir.read(stateFile); ok {
		if err := json.Unmarshal([]byte(text), &g.before); err != nil {
			return fmt.Errorf("%s is damaged; restore it from a backup, or delete it: %w", g.dir.path(stateFile), err)
		}
		return nil
	}
	entries, err := os.ReadDir(g.dir.root)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if copied := g.copiedNodes(entries); len(copied) > 0 {
		return g.recoverState(copied)
	}
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), ".") && !strings.HasPrefix(entry.Name(), stateFile) {
			return fmt.Errorf("%s is not empty and has no %s; a new cluster needs an empty directory. %s", g.dir.root, stateFile, recoveryAdvice)
		}
	}
	return g.begin()
}

const recoveryAdvice = "To recover the directory of a running cluster, copy each machine's /etc/openclaw-edge/* to a subdirectory named like its host"

// begin starts a new cluster. Its state is written first, so that the next run recognizes the
// directory.
func (g *generator) begin() error {
	o := &g.options
	if o.Renew || o.NewCA || o.RetireCA || len(o.Remove) > 0 {
		return fmt.Errorf("%s does not exist; name the directory that init has created. %s", g.dir.path(stateFile), recoveryAdvice)
	}
	absolute, err := filepath.Abs(o.Dir)
	if err != nil {
		return err
	}
	g.before.Settings = o.or(defaults(filepath.Base(absolute)))
	if g.before.Nodes, err = changeNodes(nil, o.Nodes, nil); err != nil {
		return err
	}
	g.dir.write(stateFile, g.before.encode(), private)
	return g.before.Settings.check()
}

// ignoreInGit makes Git ignore all files. Its last matching pattern wins. Deleting the file later
// is deliberate.
func (g *generator) ignoreInGit() error {
	const name = ".gitignore"
	text, exists := g.dir.read(name)
	_, hadState := g.dir.read(stateFile)
	if !exists && hadState && !g.isNew() || slices.Contains(strings.Split(text, "\n"), "*") {
		return nil
	}
	if text != "" && !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	g.dir.write(name, text+"# This directory holds secrets.\n*\n", public)
	return nil
}

// isNew reports whether no run has completed, so that no machine can have the cluster's secrets yet.
func (g *generator) isNew() bool { return g.before.Config == "" }

func (g *generator) warn(format string, args ...any) {
	g.warnings = append(g.warnings, fmt.Sprintf(format, args...))
}
