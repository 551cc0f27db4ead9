package model_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// mutation removes one step of the decision order or one rule about accounts, by replacing text in
// a source file.
type mutation struct{ step, file, from, to string }

// nodeDir is the directory that the files of the mutations are relative to.
const nodeDir = "../../.."

const (
	serviceFile = "internal/decision/service.go"
	keyFile     = "internal/request/key/key.go"
	costFile    = "internal/decision/cost.go"
	drawFile    = "internal/limiter/together.go"
	takeFile    = "internal/store/take.go"
	editsFile   = "internal/store/edits.go"
	asideFile   = "internal/store/aside.go"
	plansFile   = "internal/limit/plans.go"
	stepFile    = "internal/limit/short_window.go"
	lockoutFile = "internal/limiter/lockout.go"
	resetFile   = "internal/limiter/reset.go"
	matchFile   = "internal/limit/match/match.go"
	banFile     = "internal/limiter/ban.go"
	countFile   = "internal/decision/ban.go"
	cellsDir    = "../crdt/internal/sliding/"
	forCustomer = "a.Limit, a.Blocked = a.Limit.ForCustomer("
)

var mutations = []mutation{
	{"resolve group members", serviceFile, "\treturn limits, nil\n", "\treturn limits[:1], nil\n"},
	{"normalize a single key", keyFile, "k := fromText(s, text, (*Part).fromPath)", "k := OfBucket(s, text)"},
	{"normalize named keys", keyFile, "Value(s, i, value, buf)", "value, nil"},
	{"block", drawFile, forCustomer, "a.Limit, _ = a.Limit.ForCustomer("},
	{"block on the fast path", takeFile, "if b.customer.Blocked {", "if false {"},
	{"exempt", drawFile, "a.Limit.ExemptsCustomer(k.Parts())", "false"},
	{"capacity of the plan", drawFile, forCustomer, "_, a.Blocked = a.Limit.ForCustomer("},
	{"capacity of the caller", costFile, "case req.HasSize:", "case false:"},
	{"cost of amounts", costFile, "return req.Amounts[at].Value, nil", "return req.cost(), nil"},
	{"cost above the capacity", drawFile, "a.TooLarge = cost >", "a.TooLarge = false && cost >"},
	{"take", takeFile, "b.Take(&l.Definition, r, want, s.slotIn(&b.Bucket))", "b.LevelAt(&l.Definition, r)-want, b.LevelAt(&l.Definition, r) >= want"},
	{"take all or nothing", takeFile, "d.row.UndoTake(&d.Limit.Definition, want, d.before)", ""},
	{"count allowed", takeFile, "sh.counting(l.Index).allowed++", ""},
	{"count rejected", "internal/store/tally.go", "s.counting(l.Index).denied++", ""},

	{"capacity of the override", plansFile, ".with(override, bought)", ".with([]ledger.Override{override, {}}[1], bought)"},
	{"add grants", plansFile, "bought.granted = l.plans", "_ = l.plans"},
	{"count a grant once", "internal/account/topup.go", "g, known := s.Customers.Grant(d.name)", "g, known := s.Customers.Grant(d.name); known = known && w.Revoke"},
	{"forgive on a downgrade", "internal/limiter/plan_change.go", "b.Limit.Adopt(b.Bucket, was)", ""},
	{"admit accounts at max_buckets", "internal/store/evict.go", " || hasAccountRoom(l) && l.HasAccount(key)", ""},
	{"settle in the previous window", "internal/reserve/estimate_steps.go", "s.Tokens, time.Unix", "0, time.Unix"},
	{"erase usage", "internal/store/erase.go", "return e.At > 0 && (b.Touched", "return false && (b.Touched"},
	{"erase reservations", "internal/reserve/erase.go", "rec != nil && (r.isErased", "false && (r.isErased"},

	{"end a short window", stepFile, "c.shown.Store(due.Step)", "_ = due"},
	{"carry into the next short window", "internal/limit/limit.go", "min(l.Capacity, l.LargestCapacity()).Whole()", "l.LargestCapacity().Whole()"},
	{"count after an erasure in a short window", stepFile, " - crdt.Instant(l.step.window.Length())", ""},
	{"restore no short window", "internal/store/restore.go", "case l.Steps():", "case false:"},
	{"period of a rate", "../crdt/units/rate.go", "int64(Period(part[2]))", "int64(min(Period(part[2]), 5*time.Minute))"},
	{"capacity of 0", drawFile, "prepaid := b.Limit.Base() == 0 &&", "prepaid := false &&"},
	{"unlimited", "internal/limit/limit.go", "capacity == crdt.Unlimited\n", "false\n"},
	{"override of 0", "internal/limit/overrides.go", "o.Special == ledger.Zero || ", ""},
	{"unlimited override", "internal/limit/overrides.go", "n.Capacity = crdt.Unlimited", ""},
	{"when", matchFile, "r.when == nil ||", "true ||"},
	{"when without the attribute", matchFile, "anyReaches(r.when, req, uncertain)", "anyReaches(r.when, req, yes)"},
	{"unless", matchFile, " && !anyReaches(r.unless, req, yes)", ""},
	{"unless in doubt", matchFile, "anyReaches(r.unless, req, yes)", "anyReaches(r.unless, req, uncertain)"},
	{"decode paths", "internal/limit/match/readings.go", "{api.Unescape, decodeSegments, decodeTwice},", ""},
	{"attributes from Envoy", "internal/frontend/envoy/attributes.go", `p.single("path")`, `""`},
	{"lower-case a value", "internal/request/key/normalize.go", "value = lower(value)", ""},
	{"lower-case a single key", "internal/request/key/normalize.go", "return lower(value)", "return value"},
	{"reject a repeated key", "internal/caller/key.go", "case len(values) > 1:", "case false:"},
	{"block a network", "internal/limit/network.go", "if shortest == 0 || shortest >= own.bits {", "if shortest >= 0 {"},
	{"end a block", "internal/plan/expiry.go", "c.endDue(now)", ""},
	{"end an override", plansFile, "stored.AsOf(cmp.Or(at, now))", "stored.AsOf(cmp.Or(at, now-now))"},
	{"reset usage", resetFile, "\tn.reset(l, key)\n", ""},
	{"reset all rates", resetFile, "if l.Sized() {", "if false {"},
	{"reset the lockout", resetFile, "n.ResetLockout(l, key)", ""},
	{"reset no global limit of a group", "internal/decision/reset.go", "return len(l.Keys) == 0", "return false"},
	{"reset estimates", resetFile, "b.NoteReset(now)", "_ = now"},
	{"reset only the lockout", "internal/decision/reset.go", "if req.LockoutOnly {", "if false {"},
	{"lock", lockoutFile, "b.Lock(&l.Locks.Definition, r, a.LockedFor)", ""},
	{"count a lockout", lockoutFile, "b.AddStep(r, a.LockedFor)", ""},
	{"lengthen a lockout", lockoutFile, "l.LockoutAfter(steps)", "l.LockoutAfter(0 * steps)"},
	{"reset the steps", resetFile, "b.ClearSteps(&l.Locks.Definition, l.Locks.Reading())", ""},
	{"extend no lockout", lockoutFile, "a.LockedFor == 0 && a.isExhausted() {", "a.isExhausted() {\nn.reset(a.Limit.Locks, a.Limit.Shown(a.Key))\nn.endWait(a.Limit, a.Key)"},
	{"lock no unlimited customer", lockoutFile, "a.Limit\n\tif l.Locks == nil || l.Shadow || l.Unlimited {", "a.Limit\n\tif l.Locks == nil || l.Shadow {"},
	{"read a locked key", "internal/frontend/redis/decide.go", "t.res.Buckets[0].LockedFor > 0 {", "false {"},
	{"Retry-After of a lockout", lockoutFile, "max(a.RetryAfter, a.LockedFor)", "a.RetryAfter"},

	{"mark a change", "internal/store/handle.go", "\th.row.touch(dirtyBucket)", ""},
	{"end an override in Open", "internal/store/handle.go", "l.EndOverrides(b.key(), &b.Bucket, l.Reading())", "false"},
	{"evict no reset", "internal/store/evict.go", "return !b.RetainedAt(s.now())", "return true"},
	{"adapt buckets to an edit", editsFile, "if adapt && resizes(", "if false && resizes("},
	{"adapt no lockout", editsFile, "!isLocks(l) && ", ""},
	{"bring back what a revert claims", editsFile, "\tcase b.is(setAside):", "\tcase false:"},
	{"rewind after a short window", editsFile, "b.Mark, b.Touched = r, min(b.Touched, r)", ""},
	{"keep what is set aside", asideFile, "asideFor = 30 * 24 * time.Hour", "asideFor = -time.Hour"},
	{"give no usage to a later window", asideFile, "editedAt < l.Start().UnixMilli()", "editedAt < 0"},
	{"set lockouts aside with the usage", asideFile, "r.variant == counter.Lineage(&owner.Definition):", "r.variant != 0:"},
	{"save what is set aside", "internal/store/saved.go", "\t\t\tc.addCopy(b, r)\n", ""},
	{"apply an edit at a restart", "internal/store/restart.go", "if s.CaughtUp() || s.cfg.Previous == nil {", "if true {"},

	// The names of these mutations must contain "sliding". That makes playUntilFailure run
	// TestSlidingWindowsMatchModel to detect them.
	{"refund the own take of a sliding window", "internal/limiter/sliding.go", "b.CreditTake(&b.Limit.Definition, b.Limit.Reading(), crdt.PastTake{At: time.UnixMilli(takenAt), Amount: amount},",
		"b.Credit(&b.Limit.Definition, b.Limit.Reading(), amount,"},
	{"count for a whole sliding window", cellsDir + "window.go", "time.Duration(w) + w.margin()", "time.Duration(w) - w.step()"},
	{"reset a sliding window", cellsDir + "log.go", "if l.Total() == 0 {", "if true {"},
	{"load the cells of a sliding window", cellsDir + "wire.go", "return l, nil", "return new(Log), nil"},

	// The names of these mutations must contain "chain". That makes playUntilFailure run
	// TestChainsMatchModel to detect them.
	{"count no debt in a chain", "internal/limiter/chainestimates.go", "left += max(0, c.levels[i])", "left += c.levels[i]"},
	{"release the estimate of a chain", "internal/reserve/chain_split.go", "p.held = max(0, rec.Net())", "p.held = 0"},
	{"fill the reserved shares of a chain first", "internal/reserve/chain_split.go", "return p.past > 0", "return false"},
	{"split the takes of a chain by confirmed usage", "internal/limiter/chainestimates.go", "c.levels[i] + c.held[i]", "c.levels[i]"},
	{"split the settlements of a chain by confirmed usage", "internal/reserve/chain_split.go", "room.Whole() < used {", "used < 0 {"},
	{"hold room in the later quotas of a chain", "internal/limit/chain.go", "return l.preceding", "return nil"},
	{"wait for an override in a chain", "internal/limiter/chainretryafter.go", "next != nil && !end.After(at)", "false && !end.After(at)"},
	{"stop the refund of a chain at zero", "internal/reserve/apply.go", "rec.Void && more < 0 &&", "false &&"},
	// The prefix of these names makes playUntilFailure run TestBansMatchModel.
	{"ban: start the lockout", banFile, "n.startLockout(a, a.ResetAfter)", ""},
	{"ban: count nothing during a lockout", banFile, "n.lockout(l, key); lockedFor > 0", "n.lockout(l, key); lockedFor < 0"},
	{"ban: cause no debt", banFile, "max(crdt.Token, level+l.Withheld)", "crdt.Milli(tokens)*crdt.Token"},
	{"ban: spare trusted proxies", banFile, "if n.isProxy(l, key) {", "if false {"},
	{"ban: skip a group's credit", countFile, "(req.Op == Charge || req.Op == Credit)", "req.Op == Charge"},
	{"ban: count only the listed denials", countFile, " && slices.Contains(c.DeniedBy, a.Limit.Name)", ""},
	{"ban: count only allowed requests", countFile, "r.Allowed && c.Statuses == nil", "c.Statuses == nil"},
	{"ban: observe only matching requests", countFile, "!match.Counts(l.Rule, &subject) || ", ""},
}

func TestMutationsAreUpToDate(t *testing.T) {
	for _, m := range mutations {
		if _, err := m.apply(); err != nil {
			t.Error(err)
		}
	}
}

// apply returns the mutated source.
func (m mutation) apply() (string, error) {
	source, err := os.ReadFile(filepath.Join(nodeDir, m.file))
	if n := strings.Count(string(source), m.from); err == nil && n != 1 {
		err = fmt.Errorf("%s contains %q %d times, want once: update the mutation %q", m.file, m.from, n, m.step)
	}
	return strings.Replace(string(source), m.from, m.to, 1), err
}
