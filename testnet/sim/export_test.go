package sim

// CopyDisk gives a machine that is not running a copy of the data directory of another.
func (c *Cluster) CopyDisk(to, from *Machine) error {
	to.dir = c.newDir(to)
	return copyFiles(to.dir, from.dir)
}

// Wipe gives a machine that is not running an empty disk.
func (m *Machine) Wipe() { m.dir = "" }

// Dir returns the data directory of a machine.
func (m *Machine) Dir() string { return m.dir }
