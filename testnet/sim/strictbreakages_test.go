package sim_test

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/seeds"
)

// strictBreakages each remove one rule of the protocol of strict limits. law is a part of the failure that the story must report.
// The fence matters only within one round trip of a takeover, so its stories script the peers, in package strict.
var strictBreakages = []breakage{
	{name: "no confirmation", law: "exceeded: ", story: "TestAStrictCoordinatorReleasesNothingAlone",
		file: "node/internal/strict/election/route.go", from: "id == n.self.ID || slices.Contains(stored, id)", to: "true || slices.Contains(stored, id)"},
	{name: "no fence on a replica", law: "storing for a lower term", story: "TestTheFenceRejectsLowerTerms",
		file: "node/internal/strict/coordinate.go", from: "case own.Term != term:", to: "case false:"},
	{name: "no fence on the coordinator", law: "confirmed in the term of another", story: "TestADecisionIsNotConfirmedInALaterTerm",
		file: "node/internal/strict/election/route.go", from: "return t == n.status.Term && ", to: "return "},
	{name: "no copy", law: "exceeded: ", story: "TestAStrictTakeoverCopiesWhatTheSuccessorMissed",
		file: "node/internal/strict/peers.go", from: "s.store(page.state)", to: "nil"},
	{name: "a restarted node is trusted", law: "exceeded: ", story: "TestARestartedNodeMakesNoStrictMajority",
		file: "node/internal/strict/election/election.go", from: "return s.Synced != Epoch{}", to: "return true"},
	{name: "a restart forgets the term", law: "exceeded: ", story: "TestARestartedNodeRemembersTheStrictTerm",
		file: "node/internal/strict/service.go", from: "s.Writer, s.saved)", to: "s.Writer, election.Saved{})"},
	{name: "a node is ready before its copy", law: "denies the unused offer", story: "TestAReadyNodeCountsTowardAStrictMajority",
		file: "node/internal/strict/ready.go", from: "own.Informed() && ", to: ""},
	{name: "a node is ready before it is a strict voter", law: "stuck: ", story: "TestAReadyNodeIsAStrictVoter",
		file: "node/internal/strict/ready.go", from: "own.Informed() && ", to: "own.Informed() || "},
	{name: "a node is ready before it has a vote", law: "stuck: ", story: "TestARolloutByReadinessKeepsTheMajority/surge",
		file: "node/votewait.go", from: "case votes && (!n.HasStrict() || n.strict.Counts()):", to: "case !n.HasStrict() || !votes || n.strict.Counts():"},
	{name: "non-voters count for the majority", law: "is no_majority with 7 members", story: "TestNonVotersMakeNoMajority",
		file: "node/refill/authority.go", from: "	both.union(&a.nonVoters)\n", to: ""},
}

// Without OPENCLAW_LONG, this only checks that the breakages still match the source.
func TestStrictBreakagesAreCaught(t *testing.T) {
	root, err := filepath.Abs("../..")
	must(t, err)
	for _, b := range strictBreakages {
		t.Run(b.name, func(t *testing.T) {
			replaced := overlay(t, root, b)
			if !seeds.Long() {
				return
			}
			pkg := "./testnet/sim"
			if strings.HasPrefix(b.name, "no fence") {
				pkg = "./node/internal/strict"
			}
			cmd := exec.Command("go", "test", "-overlay", replaced, "-vet=off", "-count=1", "-timeout=2m", "-run", b.story, pkg)
			cmd.Dir = root
			if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), b.law) {
				t.Errorf("%s does not report %q:\n%s", b.story, b.law, out)
			}
		})
	}
}
