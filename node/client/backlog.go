package client

import (
	"errors"
	"log/slog"
	"sync"
	"time"
)

const (
	maxBacklog    = 10_000
	rememberedFor = 5 * time.Minute // the minimum time for which nodes remember a call
	closeWithin   = 5 * time.Second
)

// backlog retries refunds and settlements in the background, after their callers have returned. It
// runs one goroutine while it has jobs.
type backlog struct {
	logger *slog.Logger

	mu      sync.Mutex // guards the rest
	jobs    []job
	drained chan struct{} // closed when the last job is done; nil while no goroutine is running
	lost    int
	logged  time.Time
}

type job struct {
	attempt func() error
	until   time.Time
}

func isTemporary(err error) bool {
	return errors.Is(err, ErrUnavailable) || errors.Is(err, errUnconfirmed)
}

func (b *backlog) add(attempt func() error) { b.addFor(rememberedFor, attempt) }

// addFor repeats attempt while its error is temporary, but no longer than lifetime.
func (b *backlog) addFor(lifetime time.Duration, attempt func() error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.jobs) >= maxBacklog {
		b.giveUp(errors.New("too many are waiting"))
		return
	}
	b.jobs = append(b.jobs, job{attempt, time.Now().Add(lifetime)})
	if b.drained == nil {
		b.drained = make(chan struct{})
		go func() {
			for b.attemptAll() {
				time.Sleep(time.Second)
			}
		}()
	}
}

// attemptAll attempts each job once, and reports whether any are left.
func (b *backlog) attemptAll() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for range len(b.jobs) {
		next, err := b.jobs[0], errors.New("no node has confirmed it in time")
		if time.Now().Before(next.until) {
			b.mu.Unlock()
			err = next.attempt()
			b.mu.Lock()
		}
		b.jobs = b.jobs[1:]
		if isTemporary(err) {
			b.jobs = append(b.jobs, next)
		} else if err != nil {
			b.giveUp(err)
		}
	}
	if len(b.jobs) == 0 {
		close(b.drained)
		b.jobs, b.drained = nil, nil
	}
	return len(b.jobs) > 0
}

// giveUp counts an abandoned job, and logs an error at most every ten seconds. The caller must hold mu.
func (b *backlog) giveUp(err error) {
	b.lost++
	if time.Since(b.logged) >= 10*time.Second {
		b.logged = time.Now()
		b.logger.Error("gave up on a refund, settlement or charge", "total", b.lost, "err", err)
	}
}

func (b *backlog) wait() {
	b.mu.Lock()
	drained := b.drained
	b.mu.Unlock()
	if drained != nil {
		select {
		case <-drained:
		case <-time.After(closeWithin):
		}
	}
}
