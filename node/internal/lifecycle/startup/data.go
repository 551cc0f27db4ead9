package startup

// Data is what callers have to know about the data of a running node. The zero value is a node that
// has caught up, and has all its data.
type Data struct {
	IsStarting bool   // the node has not caught up yet
	IsLoading  bool   // it gives no verdict
	Missing    string // why its data is known to be partial, such as "Redis has not been read"; "" if it is not
}

// published is the argument of one Set.
type published struct {
	Data
	replaced chan struct{} // closed by the next change
}

// Set records the state of the node's data. The node calls it when Run begins, and on each tick.
func (g *Gate) Set(d Data) {
	if old := g.data.Load(); old != nil && old.Data == d {
		return
	}
	if old := g.data.Swap(&published{d, make(chan struct{})}); old != nil {
		close(old.replaced)
	}
}

// Data returns the argument of the last Set.
func (g *Gate) Data() Data {
	if d := g.data.Load(); d != nil {
		return d.Data
	}
	return Data{}
}

// Use records a call that may change data. On a node that has caught up, it costs one atomic load.
func (g *Gate) Use() {
	if d := g.data.Load(); (d == nil || d.IsStarting) && !g.used.Load() {
		g.used.Store(true)
	}
}

// WasUsed reports whether a call that may have changed data has passed the gate before the node
// caught up.
func (g *Gate) WasUsed() bool { return g.used.Load() }
