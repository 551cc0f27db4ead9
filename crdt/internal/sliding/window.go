package sliding

import "time"

// Window is the length of a sliding window. It is at least a second.
type Window time.Duration

// Tick returns how often the clock has to tick for this window. A reading can be up to one tick old.
func (w Window) Tick() time.Duration {
	return min(max(time.Duration(w)/200, 5*time.Millisecond), 20*time.Millisecond)
}

// lifetime returns how long a cell counts after its last take. The extra tick makes up for a stale reading at that take.
func (w Window) lifetime() time.Duration { return time.Duration(w) + w.Tick() }

// step returns the time that one cell covers. The first take of a cell counts for a step longer than the last one, and stale readings add up to
// two ticks. Together that is a 32nd of the window.
func (w Window) step() time.Duration { return time.Duration(w)/32 - 2*w.Tick() }
