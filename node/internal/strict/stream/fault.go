package stream

import (
	"maps"
	"time"
)

// Fault is how the connections to a peer keep failing, although gossip's packets reach it.
type Fault uint8

// The faults.
const (
	NoFault Fault = iota
	Blocked       // no connection can be opened
	Stalls        // connections open, and then time out
)

// faultLasts is longer than one failed attempt together with the delay before the next.
const faultLasts = 2*silenceTimeout + 2*maxRedialDelay

// failure is the latest failed connection to a peer.
type failure struct {
	fault    Fault
	at       time.Time
	repeated bool // the previous one failed in the same way
}

// Fault returns how the connections to a peer keep failing. It knows only about peers to which this
// node has been sending.
func (t *Transport) Fault(to uint64) Fault {
	isConnected := t.Connected(to)
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.failures[to]
	if !f.repeated || time.Since(f.at) > faultLasts || f.fault == Blocked && isConnected {
		return NoFault
	}
	return f.fault
}

// noteFailure records how an attempt to connect and send has ended. It says nothing about TCP if
// gossip has lost the peer too.
func (t *Transport) noteFailure(to uint64, fault Fault) {
	now := time.Now()
	if peer, _ := t.member(to); now.Sub(peer.ProvenAt) > silenceTimeout/2+peer.RTT {
		fault = NoFault
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.failures, func(_ uint64, old failure) bool { return now.Sub(old.at) > faultLasts })
	t.failures[to] = failure{fault: fault, at: now, repeated: t.failures[to].fault == fault}
}
