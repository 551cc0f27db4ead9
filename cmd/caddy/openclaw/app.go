// Package openclaw is a Caddy module that limits requests with an embedded node. Import it for its side effects.
//
//	app.go        the app openclaw_edge: the node's settings, in one Caddy config
//	host.go       the process's one node, which outlives configs
//	handler.go    the HTTP handler openclaw_limit
//	response.go   header names and statuses of responses
//	caddyfile.go  the Caddyfile syntax of the app and the handler
//	log.go        the node's log, which follows the newest config
package openclaw

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"github.com/caddyserver/caddy/v2"

	"github.com/openclaw/edge/node/config"
)

const appName = "openclaw_edge"

func init() { caddy.RegisterModule(App{}) }

// Settings are those of a node that are not in its config file. They mean the same as the flags of openclaw-edge.
type Settings struct {
	Config    string   `json:"config,omitempty"` // "": the built-in limits
	Node      string   `json:"node,omitempty"`
	Region    string   `json:"region,omitempty"`
	HTTP      string   `json:"http,omitempty"`   // the API and the status page
	Gossip    string   `json:"gossip,omitempty"` // "": the node is alone
	Advertise string   `json:"advertise,omitempty"`
	Join      []string `json:"join,omitempty"`
	DataDir   string   `json:"data_dir,omitempty"` // "": openclaw-edge in Caddy's data directory
	NoVote    bool     `json:"no_vote,omitempty"`
}

// read returns the node's config, and the warnings about its file.
func (s *Settings) read() (config.Config, []string, error) {
	c, warnings, err := config.Read(s.Config)
	if err != nil {
		return c, warnings, err
	}
	c = c.Embedded()
	c.ServeAPI = true
	c.Node = cmp.Or(s.Node, c.Node)
	c.Region = cmp.Or(s.Region, c.Region)
	c.HTTP = cmp.Or(s.HTTP, c.HTTP)
	c.Gossip, c.Advertise = s.Gossip, s.Advertise
	c.DataDir = cmp.Or(s.DataDir, filepath.Join(caddy.AppDataDir(), "openclaw-edge"))
	c.NoVote = c.NoVote || s.NoVote
	if len(s.Join) > 0 {
		c.Join = s.Join
	}
	return c, warnings, withOptions(c.Check())
}

// withOptions explains an error of the node, whose advice names flags.
func withOptions(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w (in Caddy, the node's flags are options in the global block %s)", err, appName)
}

// App is the node as one Caddy config sees it.
type App struct {
	Settings

	cfg  config.Config
	log  *slog.Logger
	host *host
}

// CaddyModule implements caddy.Module.
func (App) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: appName, New: func() caddy.Module { return new(App) }}
}

// Provision only reads, because `caddy validate` calls it too. It finds all that is wrong with a reload: once Caddy calls Start, the new config may
// already be serving requests.
func (a *App) Provision(ctx caddy.Context) error {
	a.log = ctx.Slogger()
	expandErr := a.expand()
	a.host = cmp.Or(running.Load(), newHost(a.Settings))
	// Each config has a new registry. The admin endpoint keeps serving it even if the reload fails, so register before any return.
	if err := cmp.Or(ctx.GetMetricsRegistry().Register(a.host), expandErr); err != nil {
		return err
	}
	cfg, warnings, err := a.read()
	for _, warning := range warnings {
		a.log.Warn(warning)
	}
	if err != nil {
		return err
	}
	a.cfg = cfg
	if !reflect.DeepEqual(a.Settings, a.host.settings) {
		return errors.New("a reload cannot change the options of " + appName + "; restart Caddy to apply them")
	}
	return nil
}

// expand replaces global placeholders, such as {env.NAME} and {system.hostname}.
func (s *Settings) expand() (err error) {
	values := []*string{&s.Config, &s.Node, &s.Region, &s.HTTP, &s.Gossip, &s.Advertise, &s.DataDir}
	for i := range s.Join {
		values = append(values, &s.Join[i])
	}
	replacer := caddy.NewReplacer()
	for _, value := range values {
		if *value, err = replacer.ReplaceOrErr(*value, true, true); err != nil {
			return err
		}
	}
	return nil
}

// Start starts the node, or adopts the one that is running.
func (a *App) Start() error { return a.host.acquire(a) }

// Stop does nothing. Caddy stops its apps in random order, so handlers may need the node until Cleanup.
func (a *App) Stop() error { return nil }

// Cleanup stops the node if no other config uses it.
func (a *App) Cleanup() error {
	if a.host == nil {
		return nil
	}
	return a.host.release(a)
}

// applyWithin is how long a reload waits for a running node to apply a config file that was edited just before.
const applyWithin = 3 * time.Second

// checkLimit returns an error unless requests can count against the limit or group.
func (a *App) checkLimit(name string) error {
	found := false
	for _, l := range a.cfg.Limits {
		if l.Name != name && !slices.Contains(l.Groups, name) {
			continue
		}
		if l.InFlight {
			return fmt.Errorf("%q is a concurrency limit, which Caddy cannot enforce", l.Name)
		}
		found = true
	}
	if !found {
		return fmt.Errorf("no limit or group is named %q in %s", name, cmp.Or(a.Config, "the built-in limits; set config in the global block "+appName))
	}
	n := a.host.node.Load()
	for deadline := time.Now().Add(applyWithin); n != nil && len(n.InForce().Named(name)) == 0; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			return fmt.Errorf("the running node does not have %q; see its log for why %s was not applied: its version may be unchanged, or the cluster may have a newer file", name, a.Config)
		}
	}
	return nil
}
