// Package history remembers which limits a node applied before, also across restarts. It warns of
// changes that affect customer data, and knows which amount a limit counted when a reservation that
// is still open was made.
//
//	history.go  changes of the limits
//	topups.go   which top-ups a change sets aside
//	file.go     what is kept in the data directory
//	layouts.go  which edits have set aside the estimate of a reservation, if its record does not say
package history

import (
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/settings/datachange"
)

// maxRetired bounds the remembered changes of what limits count. They are not dropped by age,
// because renewals can keep a reservation open for any length of time.
const maxRetired = 2 * crdt.MaxLimits

// History is safe for concurrent use.
type History struct {
	log *slog.Logger
	now func() time.Time

	// Grantees returns the keys that have a top-up in a window of a limit. It may be nil, and must
	// be set before Begin.
	Grantees func(limit string, window uint32) []string
	// Inventory returns what else has customer data, or nil if that is unknown. It may be nil, and
	// must be set before Begin.
	Inventory func() *datachange.Inventory

	failing bool // the last write failed; only Save uses this field

	mu             sync.Mutex // guards what follows
	path           string     // "": nothing is stored
	begun          bool
	current        *crdt.Set // the active set
	recorded       *crdt.Set // the baseline for the next change: the field current or, until Begin, the previous run's set. May be nil
	previous       *crdt.Set // the last set of the previous run
	beforePrevious *crdt.Set
	retired        []retired // oldest first
	warnings       []string  // those of the last change, until TakeWarnings returns them
	unsaved        *file     // what Save has to write; nil: nothing

	edits    []edit       // oldest first
	editedAt atomic.Int64 // the time of the last edit in Unix milliseconds; read without the lock
	zones    map[string]*time.Location
}

// retired records what a limit counted before a config change: requests, a named amount or running
// calls.
type retired struct {
	Limit    string `json:"limit"`
	Amount   string `json:"counts,omitempty"`
	InFlight bool   `json:"in_flight,omitempty"`
	Until    int64  `json:"until"` // Unix seconds
}

// New returns an empty History. now must be the clock by which reservations are made.
func New(log *slog.Logger, now func() time.Time) *History { return &History{log: log, now: now} }

// Previous returns the last limits of the previous run, and those that they replaced. Each is nil
// if it is unknown.
func (h *History) Previous() (last, before *crdt.Set) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.previous, h.beforePrevious
}

// Applied records that a set has become active.
func (h *History) Applied(set *crdt.Set) { h.update(func() { h.current = set }) }

// Begin compares the active set with that of the previous run, and from then on each set with the
// one before it. Call it once the node has caught up with its peers: until then, the node may apply
// an outdated config file that the cluster's limits are about to replace.
func (h *History) Begin() { h.update(func() { h.begun = true }) }

// update calls change under the lock. If the active set has changed, it logs the warnings, and
// queues the set for Save. It runs on the goroutines of gossip and refill, so it must not touch the
// disk.
func (h *History) update(change func()) {
	h.mu.Lock()
	change()
	before, after := h.recorded, h.current
	if !h.begun || before != nil && before.Same(after) {
		h.mu.Unlock()
		return
	}
	if before != nil {
		h.noteEdits(before)
		for i := range before.Limits {
			h.retired = h.appendRetired(h.retired, &before.Limits[i])
		}
		h.retired = slices.Delete(h.retired, 0, max(0, len(h.retired)-maxRetired))
	}
	h.recorded = after
	if h.path != "" {
		h.unsaved = &file{Set: after.Bytes(), Retired: slices.Clone(h.retired), Edits: slices.Clone(h.edits)}
		if before != nil {
			h.unsaved.Before = before.Bytes()
		}
	}
	h.mu.Unlock()
	if before != nil {
		h.warn(before, after)
	}
}

// warn logs the warnings of a change, and keeps them for TakeWarnings. The caller must not hold mu,
// because Inventory locks parts that call History.
func (h *History) warn(before, after *crdt.Set) {
	warnings := append(h.dataWarnings(before, after), h.topUpWarnings(before, after)...)
	h.mu.Lock()
	h.warnings = warnings
	h.mu.Unlock()
	for _, warning := range warnings {
		h.log.Warn("config: "+warning, "version", after.Edition.Version(), "previous", before.Edition.Version())
	}
}

// dataWarnings describes the changes that affect existing data, or may.
func (h *History) dataWarnings(before, after *crdt.Set) (warnings []string) {
	changes := datachange.Between(before.Limits, after.Limits)
	var data *datachange.Inventory
	if len(changes) > 0 && h.Inventory != nil {
		data = h.Inventory()
	}
	for _, c := range changes {
		if c.Affects(data) || h.grantees(before.Find(c.Limit)) > 0 {
			warnings = append(warnings, c.Warning)
		}
	}
	return warnings
}

// appendRetired appends what a former limit counted, unless the current set counts the same. Caller
// holds mu.
func (h *History) appendRetired(list []retired, old *crdt.Definition) []retired {
	if d := h.current.Find(old.Name); old.PlanEntry || d != nil && d.Amount == old.Amount && d.InFlight == old.InFlight {
		return list
	}
	return append(list, retired{Limit: old.Name, Amount: old.Amount, InFlight: old.InFlight, Until: h.now().Unix()})
}

// TakeWarnings returns the warnings of the last change, and forgets them. They are kept for the
// response to an operator's reload, because the file watcher has often applied the change just
// before that request.
func (h *History) TakeWarnings() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	warnings := h.warnings
	h.warnings = nil
	return warnings
}

// WasCounted reports whether a limit counted an amount before a config change.
func (h *History) WasCounted(amount string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.ContainsFunc(h.retired, func(r retired) bool { return r.Amount != "" && strings.EqualFold(r.Amount, amount) })
}

// CountedAt returns the Amount and InFlight that a limit had in a Unix second, or nothing if they
// have not changed since. If they changed within that second, it returns each version, oldest first.
func (h *History) CountedAt(limit string, second int64) (all []crdt.Settings) {
	h.mu.Lock()
	defer h.mu.Unlock()
	list := h.retired
	if !h.begun && h.recorded != nil {
		if old := h.recorded.Find(limit); old != nil {
			list = h.appendRetired(slices.Clip(list), old)
		}
	}
	for _, r := range list {
		if r.Limit != limit || r.Until < second {
			continue
		}
		all = append(all, crdt.Settings{Amount: r.Amount, InFlight: r.InFlight})
		if r.Until > second {
			break
		}
	}
	return all
}
