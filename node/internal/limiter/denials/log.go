package denials

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/openclaw/edge/node/api"
)

const (
	rowEvery       = 10 * time.Second // minimum interval between log lines for one row
	linesPerSecond = 100
)

// logged is a row's count at its last log line, and the time of that line. Only Run uses it.
type logged struct {
	count uint64
	at    time.Time
}

// SetLogging turns the log lines on or off.
func (s *Service) SetLogging(on bool) { s.cfg.Table.logs.Store(on) }

// Run writes the log lines, removes expired rows and follows the members, once a second, until ctx
// ends. Logging happens here and not on the request path, because writing a log can block.
func (s *Service) Run(ctx context.Context) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	var dropped uint64
	for stopping := false; !stopping; {
		select {
		case <-ctx.Done():
			stopping = true
		case <-tick.C:
		}
		s.followMembers()
		s.cfg.Table.countSpread()
		before := dropped
		dropped = s.cfg.Table.dropped.Load()
		due := s.sweep(time.Now(), stopping)
		s.writeBans(stopping)
		if s.cfg.Table.Logs() {
			s.write(due, dropped-before)
		}
	}
}

// line is a pending log line: a row, and the number of its denials since it was last logged.
type line struct {
	*row
	news uint64
}

// sweep removes expired rows, and returns the log lines that are due. If the node is stopping,
// every row with new denials is due.
func (s *Service) sweep(now time.Time, stopping bool) (due []line) {
	for r := range s.cfg.Table.rows() {
		if s.hasEnded(r) {
			s.cfg.Table.remove(r)
			continue
		}
		isDue := stopping || now.Sub(r.logged.at) >= rowEvery
		if count := r.count.Load(); count > r.logged.count && isDue {
			due = append(due, line{r, count - r.logged.count})
			r.logged = logged{count, now}
		}
	}
	return due
}

// write logs the rows with the most new denials, up to linesPerSecond, and one summary line for the
// rest.
func (s *Service) write(due []line, dropped uint64) {
	slices.SortFunc(due, func(a, b line) int { return cmp.Compare(b.news, a.news) })
	shown := min(len(due), linesPerSecond)
	for _, l := range due[:shown] {
		d := l.read()
		attrs := []any{"limit", d.Limit, "key", d.Key, "reason", string(d.Reason), "shadow", d.Shadow, "locked", d.Locked, "count", l.news, "cost", d.Cost}
		s.cfg.Log.Info("denied", appendRequest(attrs, l.sample.read())...)
	}
	var omitted uint64
	for _, l := range due[shown:] {
		omitted += l.news
	}
	if omitted+dropped > 0 {
		s.cfg.Log.Info("more denials than the log shows", "rows", len(due)-shown, "count", omitted, "dropped", dropped)
	}
}

func appendRequest(attrs []any, r *api.DeniedRequest) []any {
	if r == nil {
		return attrs
	}
	return append(attrs, "method", r.Method, "host", r.Host, "path", r.Path, "ip", r.IP)
}
