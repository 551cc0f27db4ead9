package sim_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/sim"
)

// cloneOf returns a new machine with a copy of the data directory of m.
func (f *fleet) cloneOf(m *sim.Machine) *sim.Machine {
	clone := f.Add("r")
	must(f.t, f.CopyDisk(clone, m))
	return clone
}

// downgradeRoster rewrites the member list as earlier releases saved it.
func (f *fleet) downgradeRoster(m *sim.Machine) {
	file, doc := filepath.Join(m.Dir(), "roster"), map[string]json.RawMessage{}
	text, err := os.ReadFile(file)
	must(f.t, err)
	must(f.t, json.Unmarshal(text, &doc))
	delete(doc, "runs")
	text, err = json.Marshal(doc)
	must(f.t, err)
	must(f.t, os.WriteFile(file, text, 0o600))
}

// wantOperator checks that m waits for the missing nodes, and that its readiness and the log have
// the command that removes them.
func (f *fleet) wantOperator(m *sim.Machine, missing ...*sim.Machine) {
	f.t.Helper()
	f.sleep(30 * time.Second)
	command := "run: openclaw-edge forget " + strings.Join(machineNames(missing), " ")
	if state, why := m.Node.State(); state != api.NoMajority || !strings.HasSuffix(why, command) || f.decides(m) {
		f.t.Errorf("%s is %s (%s), want it to wait for %v", m.Name, state, why, machineNames(missing))
	} else if log := f.warnings.take(); !f.noVote[m.Name] && strings.Count(log, fmt.Sprintf("%q node=%s", why, m.Name)) != 1 {
		f.t.Errorf("the log of %s does not say %q once:\n%s", m.Name, why, log)
	}
}

// outwaitSuspicion gives a successor time while sidecars may consider its predecessor alive.
func (f *fleet) outwaitSuspicion(successor *sim.Machine, sidecars []*sim.Machine) {
	const longest = 36 * time.Second // in memberlist, 24 probe intervals if no other node confirms it
	for end := f.Now() + longest; len(sidecars) > 0 && f.Now() < end && !f.decides(successor); {
		f.sleep(100 * time.Millisecond)
	}
}

func TestARenamedSingleNodeSucceedsItself(t *testing.T) {
	for _, how := range []string{"same address", "new address", "same address, sidecars", "new address, sidecars", "lists itself", "older file", "older file, sidecars"} {
		t.Run(how, func(t *testing.T) {
			playFleet(t, 1, func(f *fleet) {
				m := f.Machines[0]
				var apps []*sim.Machine
				if strings.Contains(how, "sidecars") {
					apps = f.startNonVoters(2)
					f.awaitReady(apps...)
				}
				for i, end := range []func(*sim.Machine){f.kill, f.kill, f.stop, f.kill, f.stop} {
					f.mustRedeem(m, fmt.Sprint(i))
					f.sleep(time.Duration(1+i) * time.Second)
					end(m)
					if !strings.Contains(how, "same address") {
						m = f.cloneOf(m)
					}
					m.Name = []string{"b", "c", "d", "b", "c"}[i] // earlier names come back
					if strings.Contains(how, "older file") && i < 3 {
						f.downgradeRoster(m)
					}
					if how == "lists itself" {
						f.startWith(m, m)
					} else {
						f.startWith(m)
					}
					f.outwaitSuspicion(m, apps)
					f.recover()
					f.want(append([]*sim.Machine{m}, apps...), 1+len(apps), m)
					f.mustTake(m, "offer", fmt.Sprint(i), 1, false)
				}
			})
		})
	}
}

func TestACloneJoinsTheRunningOriginal(t *testing.T) {
	playFleet(t, 1, func(f *fleet) {
		original := f.Machines[0]
		clone := f.cloneOf(original)
		f.startWith(clone)
		f.recover()
		f.want(f.Machines, 2, original, clone)
		if log := f.warnings.take(); strings.Contains(log, "joining again") {
			t.Errorf("the original was removed: %s", log)
		}
		f.isolate(clone)
		f.kill(clone)
		f.startWith(clone)
		f.sleep(time.Minute)
		if _, listed := memberOf(clone, original); !listed {
			t.Error("the clone has removed the original in a later partition")
		}
	})
}

func TestACloneKeepsAnOriginalThatASidecarReaches(t *testing.T) {
	playFleet(t, 1, func(f *fleet) {
		original := f.Machines[0]
		f.awaitReady(f.startNonVoters(1)...)
		f.sleep(3 * time.Second)
		clone := f.cloneOf(original)
		f.Cut([]*sim.Machine{clone}, []*sim.Machine{original})
		f.startWith(clone)
		f.sleep(time.Minute)
		if log := f.warnings.take(); strings.Contains(log, "joining again") {
			t.Errorf("the original was removed: %s", log)
		}
	})
}

func TestARenamedNodeWaitsUntilItsJoinListIsCorrected(t *testing.T) {
	playFleet(t, 1, func(f *fleet) {
		original := f.Machines[0]
		f.kill(original)
		m := f.cloneOf(original)
		f.startWith(m, m, original)
		f.wantOperator(m, original)
		f.kill(m)
		m.Name = "third"
		f.startWith(m)
		f.recover()
		f.want(f.Up(), 1, m)
	})
}

// A renamed node may take the place of a cluster's sole voter only if it has that voter's data
// directory. Here it has the directory of another node, whose saved member list also shows one voter.
func TestOnlyTheVotersOwnDirectorySucceedsIt(t *testing.T) {
	for _, how := range []string{"left", "sidecar", "left, older file", "sidecar, older file"} {
		t.Run(how, func(t *testing.T) {
			playFleet(t, 1, func(f *fleet) {
				last, m, end := f.Machines[0], f.Add("r"), f.stop
				if strings.Contains(how, "sidecar") {
					f.noVote[m.Name], end = true, f.kill
				}
				f.start(m)
				f.recover()
				end(m)
				if strings.Contains(how, "older file") {
					f.downgradeRoster(m)
				}
				f.isolate(last)
				m.Name = "renamed"
				f.startWith(m)
				f.wantOperator(m, last)
			})
		})
	}
}

func TestARenamedNodeWaitsForOtherVoters(t *testing.T) {
	playFleet(t, 3, func(f *fleet) {
		f.sleep(3 * time.Second)
		for _, m := range f.Machines {
			f.kill(m)
		}
		m := f.cloneOf(f.Machines[0])
		f.startWith(m)
		f.wantOperator(m, f.Machines[:3]...)
	})
}

func TestNewVotersNameThoseThatASidecarRemembers(t *testing.T) {
	playFleet(t, 3, func(f *fleet) {
		lost, app := f.Machines[:3], f.startNonVoters(1)[0]
		f.recover()
		for _, m := range lost {
			f.kill(m)
		}
		m := f.Add("r")
		f.startWith(m, app)
		f.wantOperator(m, lost...)
		f.wantOperator(app, lost...)
		for _, gone := range lost {
			must(t, m.Node.Forget(gone.Name, true))
		}
		f.recover()
		f.want(f.Up(), 2, m)
	})
}
