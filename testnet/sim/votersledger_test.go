package sim_test

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/sim"
)

// sizedHistory is a history of a cluster with gossip.voters. Its faults add up, because nothing is
// repaired between them.
type sizedHistory struct {
	*history
	lostDisk *sim.Machine // nil: none yet
}

// With gossip.voters, clean stops, crashes, one lost disk, partitions and changes of the setting
// mix. Usage equals the ledger, a healthy majority decides every request, and nothing needs an
// operator. OPENCLAW_LONG=1 plays 1,000 histories.
func TestAClusterOfAKnownSizeKeepsItsLedger(t *testing.T) {
	count := 8
	if seeds.Long() {
		count = 100
	}
	seeds.Run(t, count, func(t *testing.T, seed uint64) {
		playHistory(t, seed, func(h *history) {
			s := &sizedHistory{history: h}
			s.link = memnet.Link{Delay: h.link.Delay} // the promise does not cover lost packets
			s.nextCall, s.lossy = s.strictCall, true
			s.Net.Default(s.link)
			s.setVoters(len(s.Machines))
			s.watchPromise()
			for range 5 {
				s.step()
			}
			s.note("heal")
			s.HealAll()
			s.startEach(s.down())
			s.sleep(time.Second)
		})
	})
}

func (s *sizedHistory) strictCall() (*call, func(*call)) {
	c, cost := s.strictCluster, 10+s.traffic.Int64N(990)
	if s.traffic.IntN(3) == 0 {
		return s.newCall("plan", fmt.Sprint("payer", len(s.calls)/8), cost), (*call).topUp
	}
	return s.newCall(requestOneOf(c, "credits", "both", "plan"), "hot", cost), requestOneOf(c, (*call).reserve, (*call).take, (*call).charge)
}

// step makes one change under load, and then lets up to 16 s pass, in which only the checks of the
// promise send requests.
func (s *sizedHistory) step() {
	changes := []func(){s.stopOne, s.stopOne, s.stopInTurn, s.stopTogether, s.crash, s.partition, s.HealAll, s.startSome, s.loseOneDisk, s.resize}
	if 2*len(s.roles()) <= len(s.Machines) {
		changes = []func(){s.startSome, s.startSome, s.startSome, s.loseOneDisk, s.resize}
	}
	if len(s.roles()) > 0 {
		s.load(3, 2*s.link.Delay, s.victim().Node)
	}
	oneOf(s.strictCluster, changes...)()
	s.load(3, 500*time.Millisecond, nil)
	s.closed.Store(true)
	s.takeEverywhere(oneOf[time.Duration](s.strictCluster, 0, 2, 5, 16)*time.Second, time.Second, func(*sim.Machine) bool { return false })
	s.closed.Store(false)
	for _, m := range s.Machines[:3] {
		if m == s.lostDisk || !m.Fit() { // two nodes without data may start a cluster of their own, which decides nothing strict
			continue
		}
		if voters := votersOf(m); len(voters) == 1 || len(voters) == 2 {
			s.t.Errorf("shrunk: at %v, the voters of %s are %v", s.Now(), m.Name, voters)
		}
	}
}

func (s *sizedHistory) down() []*sim.Machine {
	return slices.DeleteFunc(slices.Clone(s.Machines), func(m *sim.Machine) bool { return m.Node != nil })
}

func (s *sizedHistory) stopOne() { s.shutDown(s.victim()) }

func (s *sizedHistory) crash() { oneOf(s.strictCluster, s.kill, s.cutPower)(s.victim()) }

// stopInTurn stops all nodes, and sends calls to each one that remains. The last one may then lose
// its disk.
func (s *sizedHistory) stopInTurn() {
	all := s.shuffled()
	last := all[len(all)-1]
	for _, m := range all {
		s.load(2, 500*time.Millisecond, last.Node)
		s.shutDown(m)
	}
	if oneOf(s.strictCluster, true, false) {
		s.wipeOnce(last)
	}
}

func (s *sizedHistory) stopTogether() {
	all := s.shuffled()[s.random.IntN(2):]
	for _, m := range all {
		s.mu.Lock()
		s.killed = append(s.killed, m.Node) // its listener closes
		s.mu.Unlock()
		s.Stop(m)
		s.promise.ends(m)
	}
	for _, m := range all {
		s.stop(m)
	}
}

// startSome starts nodes until more than half of them run, and at least one.
func (s *sizedHistory) startSome() {
	for down := s.down(); len(down) > 0; down = s.down() {
		s.start(oneOf(s.strictCluster, down...))
		if 2*len(s.roles()) > len(s.Machines) {
			return
		}
	}
}

func (s *sizedHistory) loseOneDisk() {
	m := oneOf(s.strictCluster, s.Machines...)
	if m.Node != nil {
		s.kill(m)
	}
	s.wipeOnce(m)
}

func (s *sizedHistory) wipeOnce(m *sim.Machine) {
	if s.lostDisk == nil {
		s.lostDisk = m
		s.wipe(m)
	}
}

// resize raises the setting to five and starts the new nodes, or lowers it to three, after which
// two nodes may leave.
func (s *sizedHistory) resize() {
	if s.voters == 5 {
		s.setVoters(3)
		return
	}
	s.setVoters(5)
	for len(s.Machines) < 5 {
		added := s.Add("r")
		s.start(added)
		s.promise.joining.set(added.Name, true)
		s.promise.membersChange()
	}
}

// Three nodes are shut down in turn while a payment is sent to the last one, whose disk is then lost.
func TestOnlyAKnownSizeKeepsAPaymentThroughAShutdownAndALostDisk(t *testing.T) {
	for voters, wantLost := range map[int]bool{0: true, 3: false} {
		playStrict(t, 1, 3, ledgerYAML, func(c *strictCluster) {
			l := &ledger{strictCluster: c, handlers: map[*inside.Node]http.Handler{}}
			h, all := &history{ledger: l}, c.roles()
			c.setVoters(voters)
			h.shutDown(all[0])
			h.shutDown(all[1])
			c.sleep(time.Second)
			l.begin(l.newCall("plan", "ann", 500).topUp)
			c.sleep(5 * time.Second)
			h.shutDown(all[2])
			c.wipe(all[2])
			c.startEach(all)
			l.finish()
			if wrong := l.differences(); len(wrong) > 0 != wantLost {
				t.Errorf("with gossip.voters %d, the differences from the ledger are %v", voters, wrong)
			}
		})
	}
}
