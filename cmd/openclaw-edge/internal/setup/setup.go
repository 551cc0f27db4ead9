// Package setup generates the files of a production cluster, for openclaw-edge init.
//
//	DIR/init.json     the nodes and settings of earlier runs
//	DIR/ca.key        signs the nodes' certificates
//	DIR/ca.pem        for applications, with client.env
//	DIR/HOST/         that machine's /etc/openclaw-edge
//	DIR/monitoring/   /etc/prometheus
//
// Every run does the same: it creates the files that are missing, with the secrets of those that exist, and updates the lists of nodes.
// It writes nothing until all input has been checked, and repeating an interrupted run completes it.
package setup

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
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
	Renew  bool     // issue all certificates again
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

	Files map[string]string `json:"files,omitempty"` // digests of the shared files that Config names, as last distributed
}

func (s state) encode() string {
	text, _ := json.MarshalIndent(s, "", "  ") // these types cannot fail
	return string(text) + "\n"
}

// generator is one run.
type generator struct {
	state
	before   state
	dir      *directory
	now      time.Time
	renew    bool
	expires  time.Time // of the certificate that expires first
	deploy   []string  // files that running nodes need, even if this run does not write them
	warnings []string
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
	g := &generator{dir: newDirectory(o.Dir), now: now, renew: o.Renew}
	if err := g.load(o); err != nil {
		return nil, cmp.Or(g.dir.err, err)
	}
	g.warnOfLayout()
	for _, step := range []func() error{g.configs, g.secrets, g.certificates, g.namedFiles, g.monitoring} {
		if err := step(); err != nil {
			return nil, cmp.Or(g.dir.err, err)
		}
	}
	g.dir.write(stateFile, g.encode(), private)
	return g, g.dir.err
}

// load combines the options with the state of earlier runs.
func (g *generator) load(o Options) (err error) {
	text, ok := g.dir.read(stateFile)
	if !ok {
		return g.begin(o)
	}
	if err := json.Unmarshal([]byte(text), &g.before); err != nil {
		return fmt.Errorf("%s is damaged; restore it from a backup: %w", g.dir.path(stateFile), err)
	}
	g.state = g.before
	if o.or(g.Settings) != g.Settings {
		return fmt.Errorf("%s was created with other flags; omit them and edit its files, or use a new directory", o.Dir)
	}
	g.Nodes, err = changeNodes(g.before.Nodes, o.Nodes, o.Remove)
	return err
}

// begin starts a new cluster. Its state is written first, so that the next run recognizes the directory.
func (g *generator) begin(o Options) (err error) {
	if o.Renew || len(o.Remove) > 0 {
		return fmt.Errorf("%s does not exist; name the directory that init has created", g.dir.path(stateFile))
	}
	entries, err := os.ReadDir(o.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), ".") && !strings.HasPrefix(entry.Name(), stateFile) {
			return fmt.Errorf("%s is not empty and has no %s; use a new directory", o.Dir, stateFile)
		}
	}
	absolute, err := filepath.Abs(o.Dir)
	if err != nil {
		return err
	}
	g.Settings = o.or(defaults(filepath.Base(absolute)))
	if g.Nodes, err = changeNodes(nil, o.Nodes, nil); err != nil {
		return err
	}
	g.before = g.state
	g.dir.write(stateFile, g.encode(), private)
	g.dir.create(".gitignore", "# This directory holds secrets.\n*\n", public)
	return g.Settings.check()
}

// isNew reports whether no run has completed, so that no machine can have the cluster's secrets yet.
func (g *generator) isNew() bool { return g.before.Config == "" }

func (g *generator) warn(format string, args ...any) {
	g.warnings = append(g.warnings, fmt.Sprintf(format, args...))
}
