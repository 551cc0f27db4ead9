package sliding

import "time"

// Window is the length of a sliding window. It is at least a second.
type Window time.Duration

const maxMargin = 20 * time.Millisecond

// margin returns how much longer than the window a cell counts. It covers the small corrections by
// which nodes keep their clocks in agreement.
func (w Window) margin() time.Duration { return min(time.Duration(w)/200, maxMargin) }

// lifetime returns how long a cell counts after its last take.
func (w Window) lifetime() time.Duration { return time.Duration(w) + w.margin() }

// step returns the time that one cell covers. The first take of a cell counts for up to a step
// longer than the last one. With the margin, that is a 32nd of the window.
func (w Window) step() time.Duration { return time.Duration(w)/32 - w.margin() }
