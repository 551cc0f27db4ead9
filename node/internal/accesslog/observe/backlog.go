package observe

import (
	"bufio"
	"context"
	"errors"
	"io"
	"sync"
	"time"
)

const (
	maxLine    = 1 << 20 // bytes, with the line ending
	maxBacklog = 1 << 20 // bytes; the last line may exceed it

	slowPass = time.Second // how long a pass may take before the node counts as slow
)

// backlog holds the lines that the next pass takes. When it is full, the reader waits for that
// pass, so that a fast input loses nothing. But it drops lines once a pass is slow, until one is
// fast again, so that a slow node does not hold up the log's writer.
type backlog struct {
	full  chan struct{} // asks for an early pass
	taken chan struct{} // wakes the reader
	spare []byte        // the lines of the current pass, whose memory is reused

	mu      sync.Mutex // guards the following fields
	lines   []byte
	lost    lost
	began   time.Time // when the current pass began; zero between passes
	wasSlow bool      // the previous pass
}

// lost counts the lines that the backlog did not accept.
type lost struct{ dropped, tooLong int }

func newBacklog() *backlog {
	return &backlog{full: make(chan struct{}, 1), taken: make(chan struct{}, 1)}
}

// fill adds the lines of a log, until it ends or ctx is canceled.
func (b *backlog) fill(ctx context.Context, log io.Reader) error {
	in := bufio.NewReaderSize(log, maxLine)
	for ctx.Err() == nil {
		line, err := in.ReadSlice('\n')
		if errors.Is(err, bufio.ErrBufferFull) {
			line, err = nil, b.skipLine(in)
		}
		if errors.Is(err, io.EOF) {
			if len(line) > 0 {
				b.add(ctx, append(line, '\n'))
			}
			return nil
		}
		if err != nil {
			return err
		}
		b.add(ctx, line)
	}
	return nil
}

// skipLine discards the rest of a line that is too long. A client may have written it, so it must
// not be read as a line of its own.
func (b *backlog) skipLine(in *bufio.Reader) error {
	b.mu.Lock()
	b.lost.tooLong++
	b.mu.Unlock()
	for {
		if _, err := in.ReadSlice('\n'); !errors.Is(err, bufio.ErrBufferFull) {
			return err
		}
	}
}

func (b *backlog) add(ctx context.Context, line []byte) {
	for wait := b.offer(line); wait > 0; wait = b.offer(line) {
		select {
		case <-b.taken:
		case <-time.After(wait):
		case <-ctx.Done():
			return
		}
	}
}

// offer adds or drops a line, or returns how long to wait before offering it again.
func (b *backlog) offer(line []byte) (wait time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.lines) < maxBacklog {
		b.lines = append(b.lines, line...)
		if len(b.lines) >= maxBacklog {
			signal(b.full)
		}
		return 0
	}
	wait = slowPass
	if !b.began.IsZero() {
		wait -= time.Since(b.began)
	}
	if b.wasSlow || wait <= 0 {
		b.lost.dropped++
		return 0
	}
	return wait
}

// take begins a pass. The lines are valid until the next call.
func (b *backlog) take() ([]byte, lost) {
	b.mu.Lock()
	defer b.mu.Unlock()
	l := b.lost
	b.lines, b.spare = b.spare[:0], b.lines
	b.lost, b.began = lost{}, time.Now()
	signal(b.taken)
	return b.spare, l
}

// done ends a pass.
func (b *backlog) done() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.wasSlow, b.began = time.Since(b.began) >= slowPass, time.Time{}
}

// signal never blocks.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
