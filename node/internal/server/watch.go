package server

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/fsnotify/fsnotify"
)

// settle is how long the directory must be quiet before the file is read: editors write
// in several steps.
const settle = 100 * time.Millisecond

// maxSettle bounds the wait for a quiet directory. A log file beside the config would otherwise
// postpone a reload for ever.
const maxSettle = 2 * time.Second

// watcher listens to SIGHUP and to the file's directory from now on; the function returned
// acts on both until its context is done.
func (r *reloader) watcher() func(context.Context) error {
	hangup := make(chan os.Signal, 1)
	if !r.Settings.NoListen { // otherwise signals are the server's that it runs in
		signal.Notify(hangup, syscall.SIGHUP)
	}
	var events chan fsnotify.Event
	var failures chan error
	closeDir := func() {}
	files := r.files()
	if len(files) > 0 {
		if w, err := watchDirs(files); err == nil {
			events, failures = w.Events, w.Errors
			closeDir = func() { w.Close() }
		} else {
			r.Log.Warn("config: cannot watch the directory for changes; polling the file instead", "err", err)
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
				r.Log.Warn("config: ignoring SIGHUP: " + err.Error())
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
