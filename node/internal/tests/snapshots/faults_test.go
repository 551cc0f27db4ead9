package snapshots

import (
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
)

// disrupt does one random thing that interrupts the usual sequence of snapshots.
func (s *history) disrupt() {
	h := pick(s.rng, s.hosts...)
	switch n := s.rng.IntN(12); {
	case h.process == nil:
		s.restart(h)
	case n < 3:
		writes := 1 + s.rng.IntN(pick(s.rng, 4, 20, 150))
		h.process.crashAt(writes)
		s.logf(h, "* will crash at write %d", writes)
	case n < 4:
		h.stop()
		s.logf(h, "* stopped")
	case n < 6:
		s.partition(h)
	case n < 8:
		s.startOutage(h)
	case n < 10:
		s.edit()
	case len(s.serving()) > 0:
		s.erase(pick(s.rng, s.serving()...))
	}
}

func (s *history) restart(h *host) {
	s.start(h)
	s.logf(h, "* started")
}

// buryDead completes the crash of each node that has died in a store operation. Sometimes the
// others crash with it. Then it checks the stores.
func (s *history) buryDead() {
	for _, h := range s.running() {
		if h.process == nil || !h.process.isDead() {
			continue
		}
		victims := pick(s.rng, []*host{h}, s.running())
		for _, v := range victims {
			v.process.kill()
		}
		for _, v := range victims {
			v.crash()
			s.logf(v, "* crashed")
		}
		s.checkBounds(h)
		if s.primary != nil && s.rng.IntN(4) == 0 {
			s.loseDisk(h)
		}
	}
}

func (s *history) loseDisk(h *host) {
	h.Config.DataDir = nodetest.Disk(s.t)
	h.disk = newMemory("disk", 0, s.rng.Uint64())
	h.floor = nil
	s.noteLatePlans()
	s.logf(h, "* lost its disk")
}

// partition cuts a node off, or heals the network if it is cut.
func (s *history) partition(h *host) {
	if s.isCut {
		s.net.HealAll()
		s.isCut = false
		s.logf(h, "* partition healed")
		return
	}
	for _, other := range s.hosts {
		if other != h {
			s.net.Cut(h.Addr, other.Addr)
			s.isCut = true
		}
	}
	if s.isCut {
		s.logf(h, "* cut off")
	}
}

// startOutage makes a store fail for a while. It leaves a gap after the previous outage, in which a
// starting node can read all stores. Otherwise heal would have to wait minutes for its next attempt.
func (s *history) startOutage(h *host) {
	if time.Since(s.outageEnd) < s.lag()+rereadPause {
		return
	}
	store := pick(s.rng, append(s.shared(), h.disk)...)
	if s.primary != nil && s.rng.IntN(2) == 0 {
		store = s.primary
	}
	length := time.Duration(1+s.rng.IntN(40)) * time.Second
	s.outageEnd = time.Now().Add(length)
	store.failUntil(s.outageEnd)
	s.logf(h, "* %s is down for %v", store.name, length)
}

// edit changes the config file of all nodes, or reverts the previous edit.
func (s *history) edit() {
	next := s.settings.edited(s.rng)
	if s.version > 1 && s.rng.IntN(2) == 0 {
		next = s.previous
	}
	s.previous, s.settings = s.settings, next
	s.version++
	s.logf(s.hosts[0], "* edit %+v", next)
	for _, h := range s.hosts {
		h.Config = fixture.WithFile(s.t, h.Config, harness.AccountsFile(s.version, next.file()))
		if h.process == nil {
			continue
		}
		if err := h.Replace(h.Config.Limits, h.Config.LimitsVersion, h.Config.Discard...); err != nil {
			s.t.Fatal(err)
		}
	}
}
