package history

import (
	"encoding/json"
	"errors"
	"io/fs"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/persist/datafile"
)

// maxFile bounds the size of the file in bytes. It has room for two of the largest sets, and for
// maxRetired entries in each of the two lists.
const maxFile = 8 << 20

// file is the stored history, as JSON. Unknown fields are ignored.
type file struct {
	Set     []byte    `json:"set"`              // see crdt.Set.Bytes
	Before  []byte    `json:"before,omitempty"` // the limits that were active before those in Set
	Retired []retired `json:"retired,omitempty"`
	Edits   []edit    `json:"edits,omitempty"`
}

func (f file) write(path string) error {
	raw, err := json.Marshal(f)
	if err != nil {
		return err
	}
	return datafile.Write(path, raw, 0o600)
}

func decode(raw []byte) (*crdt.Set, file, error) {
	var f file
	if err := json.Unmarshal(raw, &f); err != nil {
		return nil, file{}, err
	}
	set, err := crdt.DecodeSet(f.Set)
	if err != nil {
		return nil, file{}, err
	}
	return set, f, nil
}

// Open reads the history of the previous run from path, where Save stores later changes. It must be
// called before Begin. An empty path keeps the history in memory. A damaged file is logged and
// replaced.
func (h *History) Open(path string) {
	if path == "" {
		return
	}
	var set *crdt.Set
	var f file
	raw, err := datafile.Read(path, maxFile)
	if err == nil {
		set, f, err = decode(raw)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		h.log.Warn("cannot read the limits of the previous run; skipping the check for config changes that affect customer data", "file", path, "err", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.edits = f.Edits; len(h.edits) > 0 {
		h.editedAt.Store(h.edits[len(h.edits)-1].At)
	}
	h.beforePrevious, _ = crdt.DecodeSet(f.Before) // nil if there is none
	h.path = path
	h.recorded = set
	h.previous = set
	h.retired = f.Retired
}

// Unsaved reports whether Save has something to write.
func (h *History) Unsaved() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.unsaved != nil
}

// Save writes the last change, unless it is stored already. It logs the first of a series of
// failures. Only one goroutine may call it.
func (h *History) Save() error {
	h.mu.Lock()
	path, content := h.path, h.unsaved
	h.mu.Unlock()
	if content == nil {
		return nil
	}
	err := content.write(path)
	if err != nil && !h.failing {
		h.log.Error("cannot save the active limits; the next start cannot check for config changes that affect customer data", "file", path, "err", err)
	}
	h.failing = err != nil
	h.mu.Lock()
	defer h.mu.Unlock()
	if err == nil && h.unsaved == content {
		h.unsaved = nil
	}
	return err
}
