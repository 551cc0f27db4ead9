package memory

// programBytes is what a node needs besides its data: code, stacks, buffers and the runtime.
const programBytes = 40 << 20

// A Budget compares the data of a node with --max-memory.
type Budget struct{ max int64 }

// NewBudget returns a Budget for a process that should stay below the given number of bytes. With 0, it is never full.
func NewBudget(bytes int64) *Budget { return &Budget{max: bytes} }

// Threshold returns the size of the data at which the node stops admitting new keys.
func (b *Budget) Threshold() int64 { return (b.max - programBytes) / 2 }

func (b *Budget) used() int64 { return 0 }
