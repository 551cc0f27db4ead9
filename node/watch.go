package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/fsnotify/fsnotify"

	"github.com/openclaw/edge/node/access"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/envoy"
	"github.com/openclaw/edge/node/internal/diagnostics/findings"
	"github.com/openclaw/edge/node/internal/settings/reload"
	"github.com/openclaw/edge/node/internal/support/private"
	"github.com/openclaw/edge/node/limiter"
)

// reloader reads the configuration file again: on SIGHUP, on POST /-/reload, and when its
// content or that of an address list changes. A bad file leaves the limits in force, is logged and sets the metric to 0.
// Limits, gossip keys, voters and the join list, Envoy's rules, the webhook and jwt are reloaded; other changes need a restart, and are logged as such.
type reloader struct {
	node  *Node
	file  string         // "": there is none
	certs *certificates  // nil: none; read again together with the file
	envoy *envoy.Service // told the file's rules; nil: nobody

	poller filePoller // watch owns it

	mu      sync.Mutex // one reload at a time
	text    []byte     // as last read, good or bad: editors and config maps raise many events for one change
	version uint64     // of the limits in text; 0 once retryIfActive has used it
	applier *reload.Applier
	noGRPC  bool // Envoy's rules need a restart

	lists        []string    // the paths of the address lists that text names
	listsChanged func() bool // since text was read
}

// settle is how long the directory must be quiet before the file is read: editors write
// in several steps.
const settle = 100 * time.Millisecond

const fileChanged = "file changed" // as a cause

var errNoFile = &api.Refusal{Status: 409, Detail: "this node was started without a config file; start it with --config FILE"}

func newReloader(n *Node) (*reloader, error) {
	r := &reloader{node: n, file: n.cfg.File, applier: n.newApplier()}
	r.lists, r.listsChanged = n.cfg.NetworkFiles()
	if n.cfg.File == "" {
		return r, nil
	}
	c, _, err := r.read()
	r.applier.Applied = c
	r.applier.JoinFixed = !slices.Equal(c.Join, n.cfg.Join)
	if c.LimitsVersion != n.cfg.LimitsVersion || !reflect.DeepEqual(c.Limits, n.cfg.Limits) {
		r.text = nil // it has changed since the node was configured: changed will see that
	}
	return r, err
}

// newJudge creates the part that accepts or rejects the limits of a config file.
func (n *Node) newJudge() *reload.Judge {
	return reload.NewJudge(reload.JudgeConfig{
		Settings: &n.cfg, Limits: limiter.AgreementOf(n.Limiter), Customers: n.customers.PerPlan, Log: n.log, Accepted: n.reloaded,
		HasMajority: func() bool { return n.refill.State.Load().Majority },
		HasAllData:  func() bool { return !n.HasStrict() || n.strict.Available() },
	})
}

func (n *Node) newApplier() *reload.Applier {
	return &reload.Applier{
		Judge: n.judge, Gossip: n.gossip, Webhooks: n.webhooks, Tokens: n.tokens, Denials: n.denials, SetRatingsLimit: n.SetRatingsLimit,
		Level: private.Of(n.Limiter).Compatibility(), Voters: n.membership.Voters, SetVoters: n.membership.SetVoters, Isolated: n.isolated(),
	}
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

// now reloads, whether or not the files have changed. With force the limits hold whatever the cluster's version is.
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
	done, err := r.now("POST /-/reload", force)
	if err == nil {
		done.Warnings = api.LinesOf(append(done.Warnings.List(), r.node.history.TakeWarnings()...))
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

// retryIfActive reloads a rejected file once its version has become active through another node, so that the rejection does not outlive its reason.
func (r *reloader) retryIfActive() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.version != 0 && r.node.judge.Fault() != "" && r.version == r.node.InForce().Set.Edition.Version() {
		_, _ = r.reload(fileChanged, false) // it logs
		r.version = 0
	}
}

// warnOfTokens logs a fault in the tokens that c names. They are read only at a start, which may be weeks away.
func (r *reloader) warnOfTokens(c *config.Config) {
	if cfg := &r.node.cfg; cfg.NoListen && !cfg.ServeAPI {
		return
	}
	if err := access.Check(c); err != nil {
		r.node.log.Warn("config: the next start will fail in this environment", "err", err)
	}
}

// reload reads the configuration file again. Caller holds mu.
func (r *reloader) reload(cause string, force bool) (done api.Reloaded, err error) {
	c, warnings, err := r.read()
	if err == nil {
		var advice []string
		advice, err = r.applier.Apply(&c, force)
		warnings = append(warnings, advice...)
		if err == nil && r.node.judge.WithholdsLimits() {
			warnings = append(warnings, findings.LimitsWithheld())
		}
		if r.certs != nil && r.certs.fault != "" {
			warnings = append(warnings, "the TLS files were not reloaded: "+r.certs.fault)
		}
		r.warnOfTokens(&c)
	} else if len(c.Mistakes) > 0 { // one may have caused the error, as in the counts of a chain
		err = fmt.Errorf("%w\n%s", err, strings.Join(warnings, "\n"))
	}
	for _, warning := range warnings {
		r.node.log.Warn(warning)
	}
	if err != nil {
		if isNew := r.node.judge.Record(err); !isNew && cause == fileChanged {
			return done, err // a log in the same directory would wake the watch again
		}
		level, refusal := slog.LevelError, (*api.Refusal)(nil)
		if errors.As(err, &refusal) {
			level = slog.LevelWarn // the file is good, and too old
		}
		r.node.log.Log(context.Background(), level, "config: reload failed; keeping the active limits", "cause", cause, "err", err)
		return done, err
	}
	if r.envoy != nil {
		r.envoy.Replace(c.Envoy)
		r.warnOfOpenCharges(c.Envoy)
	}
	warnings = append(warnings, r.applier.ApplyLocal(&c)...)
	r.node.judge.Record(nil)
	r.node.mistakes.Set(float64(len(c.Mistakes)))
	r.node.log.Info("config: reloaded", "cause", cause, "file", c.File, "version", c.LimitsVersion, "limits", len(c.Limits))
	pending := r.applier.NeedRestart(&c)
	if r.noGRPC && c.Envoy != nil {
		pending = append(pending, "envoy")
	}
	r.node.needRestart.Store(&pending)
	done = api.Reloaded{Reloaded: true, Version: c.LimitsVersion, Restart: len(pending) > 0}
	done.Warnings = withoutLabels(warnings)
	done.StrictUnavailable = r.node.firstStrictObstacle()
	if done.StrictUnavailable != "" {
		r.node.log.Warn(done.StrictUnavailable)
	}
	if done.Restart {
		r.node.log.Warn("config: settings other than limits have changed; restart to apply them", "file", c.File, "settings", strings.Join(pending, ", "))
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

// warnOfOpenCharges warns if whoever reaches the gRPC port can put a customer into debt. Over HTTP a charge needs the API token, but Envoy
// sends its charges with its takes.
func (r *reloader) warnOfOpenCharges(domains map[string][]config.EnvoyRule) {
	cfg := &r.node.cfg
	if cfg.APIRequireToken || access.Loopback(cfg.GRPC) {
		return
	}
	for domain, rules := range domains {
		for _, rule := range rules {
			if rule.Charge {
				r.node.log.Warn("envoy: anyone who can reach the gRPC port can consume any customer's limits without authentication; set api.require_token, or restrict the port to Envoy",
					"grpc", cfg.GRPC, "domain", domain, "limit", rule.Limit)
				return
			}
		}
	}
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

// watcher listens to SIGHUP and to the file's directory from now on; the function returned
// acts on both until its context is done.
func (r *reloader) watcher() func(context.Context) error {
	hangup := make(chan os.Signal, 1)
	if !r.node.cfg.NoListen { // otherwise signals are the server's that it runs in
		signal.Notify(hangup, syscall.SIGHUP)
	}
	var events chan fsnotify.Event
	var failures chan error
	closeDir := func() error { return nil }
	files := r.files()
	if len(files) > 0 {
		if w, err := watchDirs(files); err == nil {
			events, failures, closeDir = w.Events, w.Errors, w.Close
		} else {
			r.node.log.Warn("config: cannot watch the directory for changes; polling the file instead", "err", err)
		}
	}
	r.poller = newFilePoller(files)
	return func(ctx context.Context) error {
		defer signal.Stop(hangup)
		defer closeDir()
		return r.watch(ctx, hangup, events, failures)
	}
}

func (r *reloader) watch(ctx context.Context, hangup <-chan os.Signal, events <-chan fsnotify.Event, failures <-chan error) error {
	quiet := time.NewTimer(0) // the first look catches what changed during the start
	defer quiet.Stop()
	var polls <-chan time.Time
	if len(r.poller.paths) > 0 {
		polls = time.Tick(pollEvery)
	}
	var first time.Time // event since the last look
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-hangup:
			if _, err := r.now("SIGHUP", false); errors.Is(err, errNoFile) {
				r.node.log.Warn("config: ignoring SIGHUP: " + err.Error())
			}
		case _, ok := <-events:
			if !ok {
				events = nil
				continue
			}
			if first.IsZero() {
				first = time.Now()
			}
			quiet.Reset(min(settle, maxSettle-time.Since(first)))
		case _, ok := <-failures: // events were lost, and no more arrive until the error is read
			if !ok {
				failures = nil
			}
			quiet.Reset(settle)
		case <-polls:
			r.poller.paths = r.files() // a reload may have named other lists
			if r.poller.poll() {
				r.changed()
			}
			r.retryIfActive()
		case <-quiet.C:
			first = time.Time{}
			r.changed()
		}
	}
}

// watchDirs watches the directories of files: editors and config maps replace the file, and a
// watch on the old one would see nothing more.
// maxSettle bounds the wait for a quiet directory. A log file beside the config would otherwise postpone a reload for ever.
const maxSettle = 2 * time.Second

func watchDirs(files []string) (*fsnotify.Watcher, error) {
	w, err := fsnotify.NewBufferedWatcher(64)
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		if err := w.Add(filepath.Dir(file)); err != nil {
			w.Close()
			return nil, err
		}
	}
	return w, nil
}
