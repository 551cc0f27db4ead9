package memory

import (
	"cmp"
	"encoding/json"
	"math"
	"slices"
)

// A history is a baseline with the memory limit under which it arose. It is immutable. A node
// saves its own, and asks its peers for theirs when it starts, so a restart closes the same tables.
type history struct {
	maxMemory int64
	baseline  baseline
}

// savedHistory is the format of a history in the data directory and between peers.
type savedHistory struct {
	MaxMemory int64        `json:"max_memory"`
	Tables    []savedTable `json:"tables"`
}

type savedTable struct {
	Name    string `json:"name"`
	IsLimit bool   `json:"is_limit,omitempty"`
	KiB     uint64 `json:"kib"`
}

// SaveState returns what a Budget needs after a restart, or nil if this one knows nothing.
func (b *Budget) SaveState() []byte {
	h := cmp.Or(b.history.Load(), b.recalled.Load())
	if h == nil {
		return nil
	}
	saved := savedHistory{MaxMemory: h.maxMemory}
	for t, bytes := range h.baseline {
		saved.Tables = append(saved.Tables, savedTable{t.Name, t.IsLimit, uint64(math.Round(bytes / 1024))})
	}
	slices.SortFunc(saved.Tables, func(x, y savedTable) int {
		return cmp.Compare(Table{x.Name, x.IsLimit}.String(), Table{y.Name, y.IsLimit}.String())
	})
	data, _ := json.Marshal(saved) // it has only strings and integers
	return data
}

// LoadState is Recall for the node's own file.
func (b *Budget) LoadState(data []byte) error {
	_, err := b.Recall(data)
	return err
}

// Recall takes a result of SaveState, and reports whether it is from a node with this one's memory
// limit. Only such a state replaces an earlier one: a larger node may not have noticed a flood.
func (b *Budget) Recall(data []byte) (hasSameLimit bool, err error) {
	var saved savedHistory
	if err := json.Unmarshal(data, &saved); err != nil || b.Max() == 0 {
		return false, err
	}
	h := &history{saved.MaxMemory, baseline{}}
	for _, t := range saved.Tables {
		h.baseline[Table{t.Name, t.IsLimit}] = float64(t.KiB) * 1024
	}
	hasSameLimit = h.maxMemory == b.Max()
	if hasSameLimit || b.recalled.Load() == nil {
		b.recalled.Store(h)
	}
	return hasSameLimit, nil
}

// charge returns the reserve for a measurement. What a starting node loads is not growth. So it
// compares each measurement with the recalled baseline, or else assumes that nothing has grown.
func (b *Budget) charge(sizes map[Table]float64, perByte, backlog float64, isStarting bool) reserve {
	if h := b.recalled.Load(); h != nil && (isStarting || h != b.resumed) {
		b.resumed, b.baseline = h, h.baseline
	} else if isStarting || b.baseline == nil {
		b.baseline = sizes
	}
	r, next := b.baseline.charge(sizes, perByte, backlog)
	if !isStarting {
		b.baseline = next
		b.history.Store(&history{b.Max(), next})
	}
	return r
}
