package limiter

// AfterRead makes every call of InForce call f before it returns.
func (n *Limiter) AfterRead(f func()) { n.afterRead = f }
