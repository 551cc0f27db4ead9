package memory

import "math"

const (
	// warnAt is the load from which the operator is warned. No table is closed below a load of 1.
	warnAt = (reserveStart + 1) / 2

	advisedGrowth = 1.5      // for which Usage.AdvisedBytes leaves room below the reserve
	advisedUnit   = 32 << 20 // to which that is rounded up
	leastKept     = 0.1      // see Usage.Keep
)

// Usage describes how full a node is, and what would make room. It is immutable.
type Usage struct {
	Load    float64 // the size of the data; the node is full at 1
	Grown   Table   // the table that has grown most
	Largest []Table // up to three tables, the largest first

	// Keep is the part of Grown with which the reserve would be free again, but at least a tenth.
	// It is 1 if the node would still be full with that.
	Keep float64
	// Kept is Sizes.Kept.
	Kept map[Table]int64
	// AdvisedBytes is a memory limit that leaves the data room to grow.
	AdvisedBytes int64
}

// IsHigh reports whether further growth will soon close a table.
func (u *Usage) IsHigh() bool { return u.Load >= warnAt }

// Usage returns the result of the last measurement. Without --max-memory, it is the zero value.
func (b *Budget) Usage() *Usage {
	if u := b.usage.Load(); u != nil {
		return u
	}
	return new(Usage)
}

func (r *reserve) usage(closed map[Table]bool, load, perByte float64, threshold int64) *Usage {
	u := &Usage{Load: load}
	if tables := r.bySize(); len(tables) > 0 {
		u.Grown, u.Largest = r.grownMost(closed), tables[:min(3, len(tables))]
		own := r.sizes[u.Grown] * perByte
		u.Keep = max(leastKept, 1-(load-reserveStart)/own)
		if load-(1-u.Keep)*own >= 1 {
			u.Keep = 1
		}
	}
	advised := programBytes + load*float64(threshold)*advisedGrowth/reserveStart/thresholdPart
	u.AdvisedBytes = int64(math.Ceil(advised/advisedUnit)) * advisedUnit
	return u
}
