package sim_test

import "testing"

// strictBreakages are source edits that each remove one rule of the protocol of strict limits, of
// a start, or of durability. The field story names the test that must then fail, and the field law
// is text that its failure must contain.
var strictBreakages = []breakage{
	// The log.
	{name: "publishing before the commit", law: "misbilled: ", story: "TestAnInvoiceOmitsARefundedTake",
		file: "node/internal/strict/lead.go", from: "l.hasEnded = !l.Propose(", to: "l.merge(e)\nl.hasEnded = !l.Propose("},
	{name: "publishing before the commit, in random histories", law: "misbilled: ", story: "TestUsageEqualsTheLedger",
		file: "node/internal/strict/lead.go", from: "l.hasEnded = !l.Propose(", to: "l.merge(e)\nl.hasEnded = !l.Propose("},
	{name: "responding before the commit", law: "exceeded: ", story: "TestAStrictCoordinatorReleasesNothingAlone",
		file: "node/internal/strict/lead.go", from: "l.hasEnded = !l.Propose(", to: "machine{l.Service}.Apply(l.term, e.encode())\nl.hasEnded = !l.Propose("},
	{name: "responding before the commit, in random histories", law: "not linearizable: ", story: "TestStrictHistoriesAreLinearizable",
		file: "node/internal/strict/lead.go", from: "l.hasEnded = !l.Propose(", to: "machine{l.Service}.Apply(l.term, e.encode())\nl.hasEnded = !l.Propose("},
	{name: "sending before the sync", law: "exceeded: ", story: "TestADecisionIsOnTwoDisks/a_slow_leader",
		file: "node/internal/strict/raftlog/writer.go", from: "synced := ", to: "synced := true || "},
	{name: "a follower does not sync", law: "exceeded: ", story: "TestADecisionIsOnTwoDisks/a_slow_follower",
		file: "node/internal/strict/raftlog/writer.go", from: "!s.maySyncLater()", to: "s.leads()"},
	{name: "nobody syncs", law: "misbilled: ", story: "TestAPowerFailureBillsNoUsageAgain",
		file: "node/internal/strict/raftlog/writer.go", from: "!s.maySyncLater()", to: "false"},
	{name: "no early commit", law: "above 1.2 round trips", story: "TestAStrictRequestTakesOneRoundTrip",
		file: "node/internal/strict/raftlog/session.go", from: "\t\ts.commitEarly(m)\n", to: ""},
	{name: "early commit with five voters", law: "exceeded: ", story: "TestTwoOfFiveVotersReleaseNothing",
		file: "node/internal/strict/raftlog/session.go", from: "countVoters(members) <= 3", to: "true"},
	{name: "a damaged log is trusted", law: "exceeded: ", story: "TestAVoterWithDamagedDataDoesNotCount/a_short_log",
		file: "node/internal/strict/raftlog/file.go", from: "intact < synced.size", to: "false"},
	{name: "a log trusts any snapshot", law: "exceeded: ", story: "TestAVoterWithDamagedDataDoesNotCount/no_snapshot",
		file: "node/internal/storage/journal.go", from: "(restored || needed.Values == 0)", to: "(restored || true)"},
	{name: "a hung disk keeps leading", law: "stuck: ", story: "TestTheOthersDecideBesideAHungDisk",
		file: "node/internal/strict/raftlog/writer.go", from: "s.writeTime() > hungAfter", to: "false && s.writeTime() > hungAfter"},

	// Batches and records.
	{name: "a batch is executed again in its term", law: "counts ", story: "TestATakeWithoutAKeyCountsOnce/a_slow",
		file: "node/internal/strict/lead.go", from: "o.executed[b.serial] = e", to: ""},
	{name: "a batch that was never executed is not sent again", law: "allowed: false", story: "TestATakeWithoutAKeyCountsOnce/the_leader_dies",
		file: "node/internal/strict/apply.go", from: "w.tell(verdict{outcome: refused})", to: "w.tell(verdict{outcome: unknown})"},
	{name: "a refund misses a take that the horizon has kept", law: "misbilled: ", story: "TestALongOutageBillsACallOnce",
		file: "node/internal/reserve/idempotency_attempts.go", from: "leaderRefunds := ", to: "leaderRefunds := false && "},
	{name: "the horizon does not wait for a member", law: "misbilled: ", story: "TestACoordinatorReturnsAfterItsRecordsHaveExpired/from_a_partition",
		file: "node/internal/reserve/horizon.go", from: "case !reachesAll && ", to: "case false && !reachesAll && "},
	{name: "a repeated unpaid charge looks ordinary", law: "does not say", story: "TestARepeatedChargeIsNotApplied",
		file: "node/internal/reserve/chain_links.go", from: "limiter.OpCharge && rec.isUnpaid()", to: "limiter.OpCharge && false"},
	{name: "unpaid usage is not journaled", law: "misbilled: ", story: "TestACrashLosesNoTakeOfAnUnlimitedCustomer",
		file: "node/internal/reserve/idempotency.go", from: "r.Journal(parts)", to: "r.Journal(parts[:0])"},

	// Members and founding.
	{name: "a node is ready before it is a strict voter", law: "stuck: ", story: "TestAReadyNodeIsAStrictVoter",
		file: "node/internal/core/tick.go", from: "n.strict.Counts()", to: "true"},
	{name: "a node is ready before it has a vote", law: "stuck: ", story: "TestARolloutByReadinessKeepsTheMajority/surge",
		file: "node/internal/lifecycle/vote.go", from: "votes && (!p.HasStrict || p.HasStrictVote):", to: "!p.HasStrict || !votes || p.HasStrictVote:"},
	{name: "a new node ignores its join list", law: "exceeded: ", story: "TestANewNodeInAPartitionWaitsForItsJoinList",
		file: "node/internal/strict/group/establish.go", from: `case searching != "":`, to: "case false:"},
	{name: "a node without a join list does not wait", law: "exceeded: ", story: "TestAWipedSeedIsFoundBeforeItDecides",
		file: "gossip/discovery.go", from: "case !namesOthers && ", to: "case false && !namesOthers && "},
	{name: "members do not probe their seeds", law: "exceeded: ", story: "TestAWipedSeedIsFoundBeforeItDecides",
		file: "gossip/discovery.go", from: `if !j.ping(ctx, "", a) {`, to: "if true {"},
	{name: "a new node ignores its store", law: "exceeded: ", story: "TestNewNodesWaitForTheirStore",
		file: "node/internal/strict/group/establish.go", from: "case len(unread) > 0:", to: "case false:"},
	{name: "a founder does not wait for missing voters", law: "exceeded: ", story: "TestAWipedVoterMakesNoStrictMajority",
		file: "node/internal/strict/founding/quorum.go", from: "len(s.missingMembers()) > 0", to: "false"},
	{name: "a replaced voter is not awaited", law: "exceeded: ", story: "TestAReplacedVoterWithTheOnlyCopyIsAwaited",
		file: "node/internal/strict/founding/quorum.go", from: "== nil && s.needs(m)", to: "== nil && m.Votes"},
	{name: "voters that stopped together start apart", law: "exceeded: ", story: "TestNodesThatStoppedTogether",
		file: "node/internal/strict/founding/quorum.go", from: "len(s.missingLeavers()) > 0", to: "false"},
	{name: "former voters are not awaited", law: "exceeded: ", story: "TestTheFirstLogHasAllDecisionsOfTheFormerVoters",
		file: "node/internal/strict/group/run.go", from: "g.formerVoters()", to: "nil"},
	{name: "an empty node does not learn the former voters", law: "exceeded: ", story: "TestAnEmptyNodeKeepsWaitingForTheFormerVotersOfItsSource",
		file: "node/internal/strict/group/establish.go", from: "g.termFile.Inherit(r.Rest())", to: "nil"},
	{name: "a void log is used", law: "the void log was replayed", story: "TestALogBesideAnUnstampedTermFileIsVoid",
		file: "node/internal/strict/termfile/termfile.go", from: "err == nil && !stamped", to: "err == nil && !stamped && false"},
	{name: "all clusters are the same", law: "exceeded: ", story: "TestATermOfAnotherClusterConfersNothing",
		file: "node/internal/strict/founding/founding.go", from: "[]uint64{v.Self.Writer}", to: "[]uint64{1}"},
	{name: "a new voter copies nothing", law: "exceeded: ", story: "TestACopySurvivesACrash",
		file: "node/internal/strict/statecopy/statecopy.go", from: "a.fetch(ctx, o)", to: "error(nil)"},
	{name: "non-voters count for the majority", law: "is no_majority with 7 members", story: "TestNonVotersMakeNoMajority",
		file: "node/internal/clock/refill/authority.go", from: "	both.union(&a.nonVoters)\n", to: ""},

	// Incomplete data.
	{name: "an unread fallback does not count", law: "partial export: ", story: "TestIncompleteHasOneMeaning",
		file: "node/internal/storage/load.go", from: "isOwn && i > 0 && load.Listed == 0", to: "i > 0 && load.Listed == 0"},
	{name: "a returning node is current", law: "partial export: ", story: "TestIncompleteHasOneMeaning",
		file: "node/internal/lifecycle/gap.go", from: "g.Members || p.AwaitsSync || !s.wasCurrent && !isCurrent", to: "g.Members || false && isCurrent"},
	{name: "a member without the store vouches for it", law: "partial export: ", story: "TestIncompleteHasOneMeaning",
		file: "gossip/protocol/stores.go", from: "l.Unread = unread &^ l.stores.all", to: "_ = unread"},
	{name: "a backup stands in for nobody", law: "no export: ", story: "TestIncompleteHasOneMeaning",
		file: "node/internal/lifecycle/data.go", from: " || s.HasBackup", to: ""},

	// What was acknowledged.
	{name: "usage waits for a snapshot", law: "wrong usage: ", story: "TestWhatWasAcknowledgedSurvives",
		file: "node/internal/storage/usage.go", from: "if !hasChanged || ", to: "if true || !hasChanged || "},
	{name: "a write needs no majority", law: "wrong payment: ", story: "TestWhatWasAcknowledgedSurvives",
		file: "node/internal/durable/majority.go", from: "return ctx.Value(withoutMajorityKey{}) == nil", to: "return false"},
	{name: "a temporary value ends a permanent one", law: "wrong account: ", story: "TestWhatWasAcknowledgedSurvives",
		file: "node/internal/account/temporary.go", from: "return isTemporary && !c.Replace", to: "return false && isTemporary"},
	{name: "any edit applies", law: "lost limit: ", story: "TestWhatWasAcknowledgedSurvives",
		file: "node/internal/limit/agreement/guard.go", from: "return d.AffectsData() && !a.excuses(e, d.Old.Name)", to: "return false"},
	{name: "a name in discard excuses every edit", law: "of the spare quota", story: "TestWhatWasAcknowledgedSurvives",
		file: "node/internal/limit/agreement/discard.go", from: " && !isStale && ", to: " && (true || isStale) && "},
	{name: "an export ignores members that it lacks", law: "wrong usage: the export", story: "TestWhatWasAcknowledgedSurvives",
		file: "node/internal/completeness/members.go", from: "if m.Node == s.Settings.Node {", to: "if !s.reaches(m) {"},
	{name: "tombstones wait for nobody", law: "wrong account: ", story: "TestWhatWasAcknowledgedSurvives",
		file: "node/internal/plan/erase.go", from: "if c.Acknowledged != nil {", to: "if false {"},

	// The strict clock.
	{name: "a stop repays a later charge", law: "repaid: ", story: "TestAStopDoesNotRepayAStrictCharge",
		file: "node/internal/limiter/charge.go", from: "if l.Strict && n.KnowsTime() {", to: "if false {"},
	{name: "an estimate advances a running clock", law: "has gained", story: "TestNoStartAdvancesTheStrictClock",
		file: "node/internal/clock/steady/steady.go", from: "		least = 0\n", to: ""},
	{name: "the quorum clock passes the strict one", law: "has gained", story: "TestNoStartAdvancesTheStrictClock",
		file: "node/internal/clock/refill/steady.go", from: "min(r.target[crdt.Quorum], limit)", to: "max(r.target[crdt.Quorum], limit)"},
	{name: "the quorum clock stays behind", law: "s ahead", story: "TestRestartsDoNotSeparateTheStrictClock",
		file: "node/internal/core/tick.go", from: "n.refill.FollowSteady()", to: ""},
}

func TestStrictBreakagesAreUpToDate(t *testing.T) {
	for _, b := range strictBreakages {
		overlay(t, "../..", b)
	}
}
