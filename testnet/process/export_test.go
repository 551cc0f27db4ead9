package process

// Wrap returns the words before a command that make it run on the machine.
func (m Machine) Wrap() []string { return m.wrap }
