package limiter

import "sync/atomic"

// AfterRead makes every call of InForce call f before it returns.
func (n *Limiter) AfterRead(f func()) { n.afterRead = f }

// Calls are those of a Go program. Their package imports this one, so the tests inside this package
// get them from calls_test.go.
type Calls interface {
	Take(limit, key string, cost int64) (Decision, error)
	TakeInto(d *Decision, limit, key string, cost int64) error
	Charge(limit, key string, cost int64) (Bucket, error)
	Credit(limit, key string, tokens int64) (Decision, error)
	Look(limit, key string) (Bucket, error)
}

var NewCalls func(*Limiter) Calls

type callsOf struct {
	limiter *Limiter
	Calls
}

var lastCalls atomic.Pointer[callsOf] // so that repeated calls allocate nothing

func (n *Limiter) calls() Calls {
	c := lastCalls.Load()
	if c == nil || c.limiter != n {
		c = &callsOf{n, NewCalls(n)}
		lastCalls.Store(c)
	}
	return c.Calls
}

func (n *Limiter) Take(limit, key string, cost int64) (Decision, error) {
	return n.calls().Take(limit, key, cost)
}

// TakeInto is Take as node.Node makes it, without a copy of the result. It is for benchmarks.
func (n *Limiter) TakeInto(d *Decision, limit, key string, cost int64) {
	*d = Decision{}
	n.calls().TakeInto(d, limit, key, cost)
}

func (n *Limiter) Charge(limit, key string, cost int64) (Bucket, error) {
	return n.calls().Charge(limit, key, cost)
}

func (n *Limiter) Credit(limit, key string, tokens int64) (Decision, error) {
	return n.calls().Credit(limit, key, tokens)
}

func (n *Limiter) Look(limit, key string) (Bucket, error) { return n.calls().Look(limit, key) }
