// Package openclaw is a Caddy module that limits requests with an embedded node. Import it for its
// side effects.
//
//	app.go        the app openclaw_edge: the node's settings, in one Caddy config
//	host.go       the process's one node, which outlives configs
//	port.go       when the node's API may use its default port
//	routes.go     the upstreams and stripped prefixes in a config's routes
//	exit.go       saving usage before Caddy is killed
//	handler.go    the HTTP handler openclaw_limit
//	response.go   header names and statuses of responses
//	caddyfile.go  the Caddyfile syntax of the app and the handler
//	log.go        the node's log, which follows the newest config
package openclaw

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/tools"
)

const appName = "openclaw_edge"

func init() { caddy.RegisterModule(App{}) }

// Settings are those of a node that are not in its config file. They mean the same as the flags of
// openclaw-edge.
type Settings struct {
	Config    string   `json:"config,omitempty"` // "": the built-in limits
	Node      string   `json:"node,omitempty"`
	Region    string   `json:"region,omitempty"`
	HTTP      string   `json:"http,omitempty"`   // the API and the status page, or "off"; "": see defaultPort
	Gossip    string   `json:"gossip,omitempty"` // "": the node is alone
	Advertise string   `json:"advertise,omitempty"`
	Join      []string `json:"join,omitempty"`
	Voters    int      `json:"voters,omitempty"`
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
	c.DeferAPI = s.HTTP == "" || s.HTTP == "off"
	if !c.DeferAPI {
		c.HTTP = s.HTTP
	}
	c.Gossip, c.Advertise = s.Gossip, s.Advertise
	c.DataDir = cmp.Or(s.DataDir, filepath.Join(caddy.AppDataDir(), "openclaw-edge"))
	c.NoVote = c.NoVote || s.NoVote
	if len(s.Join) > 0 {
		c.Join = s.Join
	}
	if s.Voters > 0 {
		c.Voters, c.VotersFixed = s.Voters, true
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

	servers  map[string]*caddyhttp.Server
	surveyed *sync.Once // see surveyRoutes
}

// CaddyModule implements caddy.Module.
func (App) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: appName, New: func() caddy.Module { return new(App) }}
}

// Provision starts nothing, because `caddy validate` calls it too. It finds all that is wrong with
// a reload: once Caddy calls Start, the new config may already be serving requests.
func (a *App) Provision(ctx caddy.Context) error {
	a.log = ctx.Slogger()
	a.surveyed = new(sync.Once)
	expandErr := a.expand()
	a.host = cmp.Or(running.Load(), newHost(a.Settings))
	// Each config has a new registry. The admin endpoint keeps serving it even if the reload fails,
	// so register before any return.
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
	// This is only a warning, because a running node keeps its tokens, and `caddy validate` rarely
	// has the service's environment.
	if err := tools.CheckTokens(&cfg); err != nil {
		a.log.Warn("Caddy cannot start with this config file and environment", "err", err)
	}
	a.watchServers(ctx)
	return a.saveOnExit(ctx)
}

// watchServers frees the API's default port for the HTTP servers, which Caddy may start before this
// app.
func (a *App) watchServers(ctx caddy.Context) {
	loaded, err := ctx.AppIfConfigured("http")
	if err != nil {
		return // there are none, or Caddy reports their error
	}
	a.servers = loaded.(*caddyhttp.App).Servers
	for _, server := range a.servers {
		if a.HTTP == "" && listensOnDefault(server.Listen) {
			a.host.port.record(a, needed)
		}
		server.RegisterConnContext(func(ctx context.Context, _ net.Conn) context.Context {
			a.surveyRoutes()
			return ctx
		})
	}
}

// surveyRoutes applies what the routes mean for the handlers and the default port. The routes are
// incomplete during Provision, and may serve requests before Start, so this runs when it is first
// needed.
func (a *App) surveyRoutes() {
	a.surveyed.Do(func() {
		var upstreams []upstream
		for _, server := range a.servers {
			s := surveyOf(server)
			upstreams = append(upstreams, s.upstreams...)
			for handler, prefixes := range s.prefixes {
				handler.prefixes = prefixes
			}
		}
		if a.HTTP == "" {
			a.host.port.record(a, useByUpstreams(upstreams))
		}
	})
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
func (a *App) Start() error {
	a.surveyRoutes()
	return a.host.acquire(a)
}

// Stop does nothing. Caddy stops its apps in random order, so handlers may need the node until Cleanup.
func (a *App) Stop() error { return nil }

// Cleanup stops the node if no other config uses it.
func (a *App) Cleanup() error {
	if a.host == nil {
		return nil
	}
	a.surveyed.Do(func() {}) // a late connection to a failed config must not claim the port
	return a.host.release(a)
}

// applyWithin is how long a reload waits for a running node to apply a config file that was edited
// just before.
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
	for deadline := time.Now().Add(applyWithin); n != nil && !n.HasLimit(name); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			return fmt.Errorf("the running node does not have %q; see its log for why %s was not applied: its version may be unchanged, or the cluster may have a newer file", name, a.Config)
		}
	}
	return nil
}
