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
		file: "node/internal/strict/election/route.go", from: "return slices.Contains(stored, id)", to: "return true"},
	{name: "no fence on a replica", law: "storing for a lower term", story: "TestTheFenceRejectsLowerTerms",
		file: "node/internal/strict/coordinate.go", from: "case own.Term != term:", to: "case false:"},
	{name: "no fence on the coordinator", law: "confirmed in the term of another", story: "TestADecisionIsNotConfirmedInALaterTerm",
		file: "node/internal/strict/election/route.go", from: "return t == n.status.Term && ", to: "return "},
	{name: "no copy", law: "exceeded: ", story: "TestAStrictTakeoverCopiesWhatTheSuccessorMissed",
		file: "node/internal/strict/copy.go", from: "c.store(page)", to: "error(nil)"},
	{name: "a restarted node is trusted", law: "exceeded: ", story: "TestARestartedNodeMakesNoStrictMajority",
		file: "node/internal/strict/election/election.go", from: "return s.Synced != Epoch{}", to: "return true"},
	{name: "a restart forgets the term", law: "exceeded: ", story: "TestARestartedNodeRemembersTheStrictTerm",
		file: "node/internal/strict/termfile.go", from: "WriteSynced(f.path,", to: `WriteSynced(f.path+map[bool]string{true: ".lost"}[s.Term.Number > 1],`},
	{name: "a node is ready before its copy", law: "denies the unused offer", story: "TestAReadyNodeCountsTowardAStrictMajority",
		file: "node/internal/strict/ready.go", from: "own.Informed() && ", to: ""},
	{name: "a node is ready before it is a strict voter", law: "stuck: ", story: "TestAReadyNodeIsAStrictVoter",
		file: "node/internal/strict/ready.go", from: "own.Informed() && ", to: "own.Informed() || "},
	{name: "a node is ready before it has a vote", law: "stuck: ", story: "TestARolloutByReadinessKeepsTheMajority/surge",
		file: "node/votewait.go", from: "case votes && (!n.HasStrict() || n.strict.Counts()):", to: "case !n.HasStrict() || !votes || n.strict.Counts():"},
	{name: "a new node ignores its join list", law: "exceeded: ", story: "TestANewNodeInAPartitionWaitsForItsJoinList",
		file: "node/internal/strict/establish.go", from: `case why != "":`, to: "case false:"},
	{name: "a node without a join list does not wait", law: "exceeded: ", story: "TestAWipedSeedIsFoundBeforeItDecides",
		file: "gossip/search.go", from: "case !namesOthers && ", to: "case false && !namesOthers && "},
	{name: "members do not probe their seeds", law: "exceeded: ", story: "TestAWipedSeedIsFoundBeforeItDecides",
		file: "gossip/search.go", from: `if !j.ping(ctx, "", a) {`, to: "if true {"},
	{name: "a new node ignores its store", law: "exceeded: ", story: "TestNewNodesWaitForTheirStore",
		file: "node/internal/strict/establish.go", from: "case len(unread) > 0:", to: "case false:"},
	{name: "a wiped voter is trusted", law: "exceeded: ", story: "TestAWipedVoterMakesNoStrictMajority",
		file: "node/internal/strict/election/election.go", from: " && n.statusOf(id).Enrolled", to: ""},
	{name: "voters that stopped together start apart", law: "exceeded: ", story: "TestNodesThatStoppedTogether",
		file: "node/internal/strict/election/history.go", from: "return !stoppedTogether ||", to: "return true || !stoppedTogether ||"},
	{name: "all clusters are the same", law: "exceeded: ", story: "TestATermOfAnotherClusterConfersNothing",
		file: "node/internal/strict/election/takeover.go", from: "[]uint64{n.self.Writer}", to: "[]uint64{Unnamed}"},
	{name: "the strict clock ignores other clocks", law: "stalled: ", story: "TestStrictBucketsRefillAfterTheFirstNodeLostItsClock",
		file: "node/refill/steady.go", from: "if least > reading &&", to: "if r.steady.reading == 0 && reading < crdt.Instant(time.Second) && least > reading &&"},
	{name: "a stop repays a later charge", law: "repaid: ", story: "TestAStopDoesNotRepayAStrictCharge",
		file: "node/limiter/charge.go", from: "if l.Strict && !n.CaughtUp() &&", to: "if false &&"},
	{name: "the quorum clock stays behind", law: "s ahead", story: "TestRestartsDoNotSeparateTheStrictClock",
		file: "node/tick.go", from: "n.refill.FollowSteady()", to: ""},
	{name: "no journal", law: "exceeded: ", story: "TestStrictTakesSurviveACrashOfAllNodes",
		file: "node/internal/strict/journal.go", from: "s.Journal.Record(batches)", to: "s.Journal.Record(batches[:0])"},
	{name: "copies are not journaled", law: "exceeded: ", story: "TestACopySurvivesACrash",
		file: "node/internal/strict/copy.go", from: "return c.journalMatching(parts, own)", to: "return nil"},
	{name: "a survivor does not journal its own state", law: "exceeded: ", story: "TestTheSurvivorOfAScaleDown",
		file: "node/internal/strict/election/takeover.go", from: "_, ok := n.member(id); return !ok", to: "return false"},
	{name: "a frozen status vouches for the coordinator", law: "stuck: ", story: "TestAFailingDiskDoesNotVouch",
		file: "node/internal/strict/peers.go", from: "sent.Relays && now.Relays", to: "sent.Relays"},
	{name: "a failing disk must be fenced", law: "stuck: ", story: "TestARestartBesideAFailingDisk",
		file: "node/internal/strict/election/takeover.go", from: "!n.hasRemainingMajority(&h, has)", to: "!n.hasRemainingMajority(&h, fenced)"},
	{name: "a failing disk keeps coordinating", law: "coordinates with a failing disk", story: "TestOneFailingDiskOfThreeDeniesNothing",
		file: "node/internal/strict/election/takeover.go", from: "if !s.Failing || !slices", to: "if true || !slices"},
	{name: "a replaced voter is not awaited", law: "exceeded: ", story: "TestAHealthyMajorityDecides/seed=[258]$",
		file: "node/internal/strict/election/takeover.go", from: "!has(m.ID) && n.mayHaveVoted(m)", to: "!has(m.ID) && m.Votes"},
	{name: "a takeover copies everything", law: "unavailable: ", story: "TestALargeMajorityDecides",
		file: "node/internal/strict/copy.go", from: "case m.Version < comparesSince:", to: "case m.Version >= 0:"},
	{name: "no mark", law: "unavailable: ", story: "TestAHealthyMajorityDecides/seed=[14]$",
		file: "node/internal/strict/mark.go", from: "if complete && m.degraded", to: "if false && m.degraded"},
	{name: "a mark without syncs", law: "exceeded: ", story: "TestAVoterCountsAfterARestartInAnOutage",
		file: "node/internal/durable/committer.go", from: "!j.syncsEach()", to: "true"},
	{name: "a mark trusts any journal", law: "exceeded: ", story: "TestAVoterWithDamagedDataDoesNotCount",
		file: "node/internal/durable/mark.go", from: "intact[number] >= size", to: "intact[number] >= 0*size"},
	{name: "a mark trusts any snapshot", law: "exceeded: ", story: "TestAVoterWithDamagedDataDoesNotCount",
		file: "node/internal/strict/mark.go", from: "s.SnapshotIntact() && ", to: ""},
	{name: "a mark outlives another run", law: "want the command", story: "TestAMarkIsIgnoredAfterAnotherRun",
		file: "node/internal/strict/mark.go", from: "case m.note.writer == v.Resumes:", to: "case true:"},
	{name: "a mark outlives the membership", law: "exists: true", story: "TestTheMarkEnds",
		file: "node/node.go", from: " && n.strict.Retire()", to: ""},
	{name: "an uninformed node saves a mark", law: "exists: true", story: "TestAMarkIsIgnoredAfterAnotherRun",
		file: "node/internal/strict/mark.go", from: "own.Informed() && ", to: ""},
	{name: "non-voters count for the majority", law: "is no_majority with 7 members", story: "TestNonVotersMakeNoMajority",
		file: "node/refill/authority.go", from: "	both.union(&a.nonVoters)\n", to: ""},
}

func TestStrictBreakagesAreUpToDate(t *testing.T) {
	for _, b := range strictBreakages {
		overlay(t, "../..", b)
	}
}

func TestStrictBreakagesAreCaught(t *testing.T) {
	root, err := filepath.Abs("../..")
	must(t, err)
	if !seeds.Long() {
		t.Skip("compiles the simulation for each breakage; set OPENCLAW_LONG=1")
	}
	for _, b := range strictBreakages {
		t.Run(b.name, func(t *testing.T) {
			replaced := overlay(t, root, b)
			pkg := "./testnet/sim"
			if strings.HasPrefix(b.name, "no fence") {
				pkg = "./node/internal/strict"
			}
			cmd := exec.Command("go", "test", "-overlay", replaced, "-vet=off", "-count=1", "-timeout=5m", "-run", b.story, pkg)
			cmd.Dir = root
			if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), b.law) {
				t.Errorf("%s does not report %q:\n%s", b.story, b.law, out)
			}
		})
	}
}
