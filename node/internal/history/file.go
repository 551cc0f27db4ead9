package history

import (
	"encoding/json"
	"errors"
	"io/fs"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/persist/datafile"
)

// maxFile is more than the largest set and maxRetired entries need, in bytes.
const maxFile = 4 << 20

// file is the stored history, as JSON. Unknown fields are ignored.
type file struct {
	Set     []byte    `json:"set"` // see crdt.Set.Bytes
	Retired []retired `json:"retired,omitempty"`
}

func (f file) write(path string) error {
	raw, err := json.Marshal(f)
	if err != nil {
		return err
	}
	return datafile.Write(path, raw, 0o600)
}

func decode(raw []byte) (*crdt.Set, []retired, error) {
	var f file
	if err := json.Unmarshal(raw, &f); err != nil {
		return nil, nil, err
	}
	set, err := crdt.DecodeSet(f.Set)
	if err != nil {
		return nil, nil, err
	}
	return set, f.Retired, nil
}

// Open reads the history of the previous run from path, and stores later changes there. It must be called before Begin. An empty path keeps the
// history in memory. A damaged file is logged and replaced.
func (h *History) Open(path string) {
	if path == "" {
		return
	}
	var set *crdt.Set
	var list []retired
	raw, err := datafile.Read(path, maxFile)
	if err == nil {
		set, list, err = decode(raw)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		h.log.Warn("cannot read the limits of the previous run; skipping the check for config changes that affect customer data", "file", path, "err", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.path, h.recorded, h.retired = path, set, list
}
