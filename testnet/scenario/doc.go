// Package scenario plays stories on a testnet, judges them, and reports.
//
//	text ── Parse ──▶ Scenario ── Play, on a local.Testnet ──▶ Result ── Write, Row ──▶ HTML, a line of a table
//	                     steps ─────────────▶ Cut, Crash, …    │ samples, four a second
//	                     expectations ────────────────────────▶ checks, each with what was measured
//
// A scenario is a text file, a thing a line; what follows a # is a comment, and the comment on
// top says what happens and what must hold.
//
//	lasts 40s                      # under load; it is followed by quiet, in which all must agree
//	limit burst capacity 100 rate 100/s policy quorum backup 10 1/s
//	limit login capacity 5 rate 5/h strict
//	load burst 600/s               # takes a second, on one key, by all nodes in turn
//	load fair 60/s keys 20 in eu,us from 5s to 30s
//
//	at 5s disconnect eu from *     # disconnect us -> ap: this direction only
//	at 7s,9s,11s reconnect all     # or: reconnect eu to us
//	at 8s burst login 60           # simultaneous takes on a new key; the rest waits until they are decided
//	at 9s expect ready eu no       # just before what else happens at 9s
//	within 4s of disconnect eu expect refill eu < 20%
//	from 10s to 24s expect mean refill us,ap > 95%
//	expect admitted/ideal burst between 0.95 and 1.05      # over the whole run
//	expect converged within 15s of reconnect
//	expect laws                    # those of testnet/judge
//
// A place is a region, a node, several of them with commas, or * for all (others). Whatever
// follows "of" is how a step begins; each such step is meant. A word that is not known is an
// error, with line and column and what could stand there; the rest of the words is said by those
// errors, and by the scenarios themselves (in stories).
//
// Play is one goroutine, and takes virtual time: it runs in a bubble of testing/synctest. Samples are kept whole and judged when all is over: so
// what is expected is a pure function of what was seen.
package scenario
