package accesslog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unsafe"
)

const (
	// sortWindow is how much older than the newest line of its log a line may be, and still be
	// sorted into place. It is in nanoseconds.
	sortWindow = int64(5 * time.Minute)

	// maxWaiting limits the size in bytes of the entries that wait to be sorted. In a log that
	// exceeds it, the sort window shrinks.
	maxWaiting = 256 << 20

	maxSamples = 3
)

// Log reads one access log. Its counts are complete when Merge has returned.
type Log struct {
	Name        string
	Lines       int
	Skipped     int           // lines without a request
	Samples     []SkippedLine // the first few skipped lines that are not blank
	Late        int           // requests that came too late to be sorted, and are left out
	FirstLate   int           // the number of the first such line
	FirstLateBy time.Duration // how much older that line is than the newest line before it
	FirstAhead  int           // the number of that newest line, whose timestamp may be the wrong one

	Stream *Stream // for its formats and warnings; only Log reads from it
	ended  bool

	newest     int64 // the latest time so far
	newestLine int
	released   int64    // the time of the last entry that was moved from l.waiting to l.ready
	waiting    []second // in ascending order
	size       int      // the size of l.waiting, in bytes
	maxSize    int
	ready      []Entry // sorted; Merge takes them from the front
	expected   int     // capacity to allocate for the next new second: the size of the last released one
}

// The type second holds the entries whose times fall in the same second, in line order.
type second struct {
	start   int64
	entries []Entry
}

// Open returns a Log that reads from r, and detects its compression and encoding. name is used in
// error messages.
func Open(name string, r io.Reader, cfg Config) (*Log, error) {
	p, err := newParser(cfg)
	if err != nil {
		return nil, err
	}
	lines, err := newLineReader(r)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return &Log{Name: name, Stream: &Stream{lines: lines, parser: p}, maxSize: maxWaiting}, nil
}

// fill reads lines until l.ready is not empty, or the log has ended.
func (l *Log) fill(ctx context.Context) error {
	for len(l.ready) == 0 {
		switch {
		case l.isDue():
			l.release()
		case l.ended:
			return nil
		default:
			if err := cmp.Or(ctx.Err(), l.readLine()); err != nil {
				return err
			}
		}
	}
	return nil
}

// isDue reports whether the oldest waiting second must be released: it has left the sort window,
// the log has ended, or too much is waiting.
func (l *Log) isDue() bool {
	if len(l.waiting) == 0 {
		return false
	}
	isComplete := l.waiting[0].start+int64(time.Second) <= l.newest-sortWindow
	return isComplete || l.ended || l.size > l.maxSize
}

// release sorts the entries of the oldest waiting second, and moves them to l.ready.
func (l *Log) release() {
	entries := l.waiting[0].entries
	l.waiting = slices.Delete(l.waiting, 0, 1)
	slices.SortStableFunc(entries, func(a, b Entry) int { return cmp.Compare(a.Time, b.Time) })
	for i := range entries {
		l.size -= sizeOf(&entries[i])
	}
	l.ready = entries
	l.expected = len(entries)
	l.released = entries[len(entries)-1].Time
}

func (l *Log) readLine() error {
	e, err := l.Stream.Next()
	l.Lines = l.Stream.number
	if err == nil {
		l.add(e)
		return nil
	}
	var skipped *SkippedLine
	switch {
	case errors.Is(err, io.EOF):
		l.ended = true
	case errors.As(err, &skipped):
		l.skip(skipped)
	default:
		return fmt.Errorf("%s, line %d: %w", l.Name, l.Lines, err)
	}
	return nil
}

func (l *Log) skip(line *SkippedLine) {
	l.Skipped++
	isBlank := strings.TrimSpace(line.Text) == "" && line.Reason != errTooLong.Error()
	if !isBlank && len(l.Samples) < maxSamples {
		l.Samples = append(l.Samples, *line)
	}
}

// add inserts an entry into l.waiting, or counts it as late if it is too old to be sorted into place.
func (l *Log) add(e Entry) {
	if e.Time < max(l.newest-sortWindow, l.released) {
		if l.Late == 0 {
			l.FirstLate = l.Lines
			l.FirstAhead = l.newestLine
			l.FirstLateBy = time.Duration(l.newest - e.Time)
		}
		l.Late++
		return
	}
	if e.Time > l.newest {
		l.newest, l.newestLine = e.Time, l.Lines
	}
	start := e.Time - e.Time%int64(time.Second)
	i, found := slices.BinarySearchFunc(l.waiting, start, func(s second, start int64) int { return cmp.Compare(s.start, start) })
	if !found {
		l.waiting = slices.Insert(l.waiting, i, second{start, make([]Entry, 0, l.expected)})
		l.expected = 0
	}
	l.waiting[i].entries = append(l.waiting[i].entries, e)
	l.size += sizeOf(&e)
}

func sizeOf(e *Entry) int {
	size := int(unsafe.Sizeof(*e)) + len(e.Method) + len(e.Host) + len(e.Target)
	for _, hops := range e.ForwardedFor {
		size += int(unsafe.Sizeof(hops)) + len(hops)
	}
	for _, h := range e.Headers {
		size += int(unsafe.Sizeof(h))
		for _, value := range h.Values {
			size += int(unsafe.Sizeof(value)) + len(value)
		}
	}
	return size
}
