package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/diagnostics/findings"
	"github.com/openclaw/edge/node/internal/frontend/access"
	"github.com/openclaw/edge/node/internal/frontend/envoy"
)

// reloader reads the configuration file again: on SIGHUP, on request, and when its content
// or that of an address list changes. A bad file leaves the limits in force, is logged and sets the
// metric to 0. Limits, gossip keys, voters and the join list, Envoy's rules, the webhook and jwt
// are reloaded; other changes need a restart, and are logged as such.
type reloader struct {
	Config // a copy, because Applier remembers the file that it has applied

	report *report
	file   string         // "": there is none
	certs  *certificates  // nil: none; read again together with the file
	envoy  *envoy.Service // told the file's rules; nil: nobody

	poller filePoller // watch owns it

	mu      sync.Mutex // one reload at a time
	text    []byte     // as last read, good or bad: editors and config maps raise many events for one change
	version uint64     // of the limits in text; 0 once retryIfActive has used it
	noGRPC  bool       // Envoy's rules need a restart

	lists        []string    // the paths of the address lists that text names
	listsChanged func() bool // since text was read
}

const fileChanged = "file changed" // as a cause

var errNoFile = &api.Refusal{Status: 409, Detail: "this node was started without a config file; start it with --config FILE"}

func newReloader(cfg *Config, report *report) (*reloader, error) {
	started := cfg.Settings
	r := &reloader{Config: *cfg, report: report, file: started.File}
	r.lists, r.listsChanged = started.NetworkFiles()
	if r.file == "" {
		return r, nil
	}
	r.readRevision()
	c, _, err := r.read()
	r.Applier.Applied = c
	r.Applier.JoinFixed = !slices.Equal(c.Join, started.Join)
	if c.LimitsVersion != started.LimitsVersion || !reflect.DeepEqual(c.Limits, started.Limits) {
		r.text = nil // it has changed since the node was configured: changed will see that
	}
	return r, err
}

func (r *reloader) withoutGRPC() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.noGRPC = true
}

// read reads and checks the file.
func (r *reloader) read() (c config.Config, warnings []string, err error) {
	text, err := config.ReadFile(r.file)
	if err != nil {
		r.text = nil // it may come back unchanged
		return c, nil, fmt.Errorf("config: %w", err)
	}
	r.text = text
	c, warnings, err = config.Parse(r.file, text)
	r.version = c.LimitsVersion
	r.lists, r.listsChanged = c.NetworkFiles()
	return c, warnings, err
}

// now reloads, whether or not the files have changed. With force the limits hold whatever the
// cluster's version is.
func (r *reloader) now(cause string, force bool) (api.Reloaded, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.certs.reload(cause)
	if r.file == "" {
		return api.Reloaded{}, errNoFile
	}
	return r.reload(cause, force)
}

// onRequest is POST /-/reload.
func (r *reloader) onRequest(force bool) (api.Reloaded, error) {
	return r.forOperator("POST /-/reload", force)
}

// forOperator reloads for a caller who reads the result.
func (r *reloader) forOperator(cause string, force bool) (api.Reloaded, error) {
	done, err := r.now(cause, force)
	if err == nil {
		done.Warnings = api.LinesOf(append(done.Warnings.List(), r.EditWarnings()...))
	}
	return done, err
}

// changed reloads what is not as it was last read.
func (r *reloader) changed() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.certs.reload(fileChanged)
	if r.file == "" {
		return
	}
	if isBeingWritten(r.file) || slices.ContainsFunc(r.lists, isBeingWritten) { // a part of it may be valid, too
		r.poller.isChanging = true // so that the next poll comes back
		return
	}
	if text, err := config.ReadFile(r.file); err != nil || !bytes.Equal(text, r.text) || r.listsChanged() {
		_, _ = r.reload(fileChanged, false) // it logs
	}
}

// retryIfActive reloads a rejected file once its version has become active through another node, so
// that the rejection does not outlive its reason.
func (r *reloader) retryIfActive() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.version != 0 && r.Applier.Judge.Fault() != "" && r.version == r.API.Limiter.InForce().Set.Edition.Version() {
		_, _ = r.reload(fileChanged, false) // it logs
		r.version = 0
	}
}

// warnOfTokens logs a fault in the tokens that c names. They are read only at a start, which may be
// weeks away.
func (r *reloader) warnOfTokens(c *config.Config) {
	if !hasAPI(r.Settings) {
		return
	}
	if err := access.Check(c); err != nil {
		r.Log.Warn("config: the next start will fail in this environment", "err", err)
	}
}

// reload reads the configuration file again. Caller holds mu.
func (r *reloader) reload(cause string, force bool) (done api.Reloaded, err error) {
	c, warnings, err := r.read()
	if err == nil {
		var advice []string
		advice, err = r.Applier.Apply(&c, force)
		warnings = append(warnings, advice...)
		if err == nil && r.Applier.Judge.WithholdsLimits() {
			warnings = append(warnings, findings.LimitsWithheld())
		}
		if r.certs != nil && r.certs.fault != "" {
			warnings = append(warnings, "the TLS files were not reloaded: "+r.certs.fault)
		}
		r.warnOfTokens(&c)
	}
	for _, warning := range warnings {
		r.Log.Warn(warning)
	}
	if err != nil {
		if isNew := r.Applier.Judge.Record(err); !isNew && cause == fileChanged {
			return done, err // a log in the same directory would wake the watch again
		}
		level, refusal := slog.LevelError, (*api.Refusal)(nil)
		if errors.As(err, &refusal) {
			level = slog.LevelWarn // the file is good, and too old
		}
		r.Log.Log(context.Background(), level, "config: reload failed; keeping the active limits", "cause", cause, "err", err)
		return done, err
	}
	if r.envoy != nil {
		r.envoy.Replace(c.Envoy)
	}
	warnings = append(warnings, r.Applier.ApplyLocal(&c)...)
	r.Applier.Judge.Record(nil)
	r.Log.Info("config: reloaded", "cause", cause, "file", c.File, "version", c.LimitsVersion, "limits", len(c.Limits))
	pending := r.Applier.NeedRestart(&c)
	if r.noGRPC && c.Envoy != nil {
		pending = append(pending, "envoy")
	}
	r.report.needRestart.Store(&pending)
	if len(pending) == 0 {
		r.readRevision()
	}
	done = api.Reloaded{Reloaded: true, Version: c.LimitsVersion, Restart: len(pending) > 0}
	done.RestartFor = api.LinesOf(pending)
	done.TLSRejected = r.certs != nil && r.certs.fault != ""
	done.Warnings = withoutLabels(warnings)
	done.StrictUnavailable = r.StrictObstacle()
	if done.StrictUnavailable != "" {
		r.Log.Warn(done.StrictUnavailable)
	}
	if done.Restart {
		r.Log.Warn("config: settings other than limits have changed; restart to apply them", "file", c.File, "settings", strings.Join(pending, ", "))
	}
	return done, nil
}

// withoutLabels removes the label "warning:" from the parser's warnings, because clients add their own.
func withoutLabels(warnings []string) api.Lines {
	var lines []string
	for _, warning := range warnings {
		lines = append(lines, strings.Replace(warning, ": warning: ", ": ", 1))
	}
	return api.LinesOf(lines)
}

// files returns the paths of all files whose changes cause a reload.
func (r *reloader) files() (paths []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.certs != nil {
		paths = r.certs.files.Paths()
	}
	if r.file != "" {
		paths = slices.Concat(paths, []string{r.file}, r.lists)
	}
	return paths
}
