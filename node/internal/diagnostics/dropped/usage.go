package dropped

import "time"

// maxUsageLines bounds the lines that LogUsage writes in each period of length logEvery.
const maxUsageLines = 1000

// LogUsage logs usage that a node could not count. Unlike Record, it writes a line for each item,
// because an operator may have to bill them all. attrs must not name a customer.
func LogUsage(r *Recorder, message string, attrs ...any) {
	if r == nil {
		return
	}
	r.mu.Lock()
	if time.Since(r.usageSince) >= logEvery {
		r.usageSince, r.usageLines = time.Now(), 0
	}
	r.usageLines++
	lines := r.usageLines
	r.mu.Unlock()

	switch {
	case lines <= maxUsageLines:
		r.log.Warn(message, attrs...)
	case lines == maxUsageLines+1:
		r.log.Warn("too many reservations were lost to log each; the others of this minute are left out")
	}
}
