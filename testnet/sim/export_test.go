package sim

// Wipe gives a machine that is not running an empty disk.
func (m *Machine) Wipe() { m.dir = "" }

// Dir returns the data directory of a machine.
func (m *Machine) Dir() string { return m.dir }
