package sim

// CopyDisk gives a machine that is not running a copy of the data directory of another.
func (c *Cluster) CopyDisk(to, from *Machine) error {
	to.dir = c.newDir(to)
	return copyFiles(to.dir, from.dir)
}

// Dir returns the data directory of a machine.
func (m *Machine) Dir() string { return m.dir }

// CutWith is like CutOneWay, but severs each link with the given function, which may spare a protocol.
func (c *Cluster) CutWith(cut func(from, to string), from, to []*Machine) {
	eachPair(from, to, func(way [2]*Machine) {
		if _, already := c.faults.cut[way]; !already {
			c.faults.cut[way] = c.Now()
		}
		cut(way[0].Addr, way[1].Addr)
	})
	c.faults.changed = c.Now()
}

// Linked reports whether neither direction between two machines is cut.
func (c *Cluster) Linked(a, b *Machine) bool {
	_, there := c.faults.cut[[2]*Machine{a, b}]
	_, back := c.faults.cut[[2]*Machine{b, a}]
	return !there && !back
}
