package reserve

import "github.com/openclaw/edge/node/limiter"

// Withholds returns false.
//
// Deprecated: A node holds only committed changes of strict limits.
func (Strict) Withholds(limit, key string) bool { return false }

// Pending returns nil.
//
// Deprecated: A node holds only committed changes of strict limits.
func (Strict) Pending(age int64) (buckets []limiter.Ask) { return nil }

// Companions returns 0.
//
// Deprecated: A node holds only committed changes of strict limits.
func (Strict) Companions(asks []limiter.Ask, parts []Part) (most int) { return 0 }

// PackPending returns nothing.
//
// Deprecated: A node holds only committed changes of strict limits.
func (Strict) PackPending() (buckets, records []byte) { return nil, nil }

// Confirm does nothing.
//
// Deprecated: A node holds only committed changes of strict limits.
func (Strict) Confirm(records []byte) {}

// Correct does nothing.
//
// Deprecated: The leader of strict limits applies any outstanding charges and refunds itself.
func (Strict) Correct(term uint64) {}

// PackShared calls Pack.
//
// Deprecated: Use Pack.
func (s Strict) PackShared(asks []limiter.Ask, parts []Part) (buckets, records []byte) {
	return s.Pack(asks, parts)
}

// PackConfirmed returns the records of Pack.
//
// Deprecated: Use Pack.
func (s Strict) PackConfirmed(parts []Part) []byte {
	_, records := s.Pack(nil, parts)
	return records
}
