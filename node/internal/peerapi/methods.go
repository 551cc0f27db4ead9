package peerapi

import "github.com/openclaw/edge/gossip"

// The calls between members. Each comment says what the caller wants. The formats of the request
// and the response are described at the handler, which node/internal/core/assemble.go registers. Package gossip
// reserves method 0.
const (
	MethodCommit        gossip.Method = 1 // journal an administrative write
	MethodConfirmLack   gossip.Method = 2 // confirm that you have no record of a reservation
	MethodSendsWebhooks gossip.Method = 3 // confirm that you send webhooks
	MethodWillSave      gossip.Method = 4 // confirm that you will save your data to the shared stores
	MethodIsStopping    gossip.Method = 5 // say whether you are stopping
	MethodRelayCommit   gossip.Method = 6 // pass MethodCommit on to a member that the caller cannot reach
	MethodWait          gossip.Method = 7 // handle messages about queues

	// Strict limits. The numbers 8, 11 and 12 are retired, and must not be used again.
	MethodCopy            gossip.Method = 9  // send a page of your strict state
	MethodDecide          gossip.Method = 10 // decide a batch for a node that does not apply the log
	MethodEstablished     gossip.Method = 13 // say whether you are new to the cluster
	MethodCopySummary     gossip.Method = 14 // send checksums of your strict state
	MethodCopyDifferences gossip.Method = 15 // send the strict state that differs from the caller's
	MethodLogStatus       gossip.Method = 16 // report the state of your log
	MethodApplyAll        gossip.Method = 17 // apply all entries of your log, which a new log will replace
	MethodCopyTopUps      gossip.Method = 18 // send the top-ups of strict quotas
	MethodForwardCopy     gossip.Method = 19 // pass one call of a state copy on to a third node

	MethodAccountWrite  gossip.Method = 32 // send an account write through the log
	MethodDenials       gossip.Method = 33 // send your rows of the denial log
	MethodStopped       gossip.Method = 34 // note that the caller has stopped without leaving
	MethodFindings      gossip.Method = 35 // send your findings
	MethodMemoryHistory gossip.Method = 36 // send what memory.Budget.SaveState returns

	MethodCatchUpWith gossip.Method = 38 // catch up with a member that the caller cannot reach
	MethodSources     gossip.Method = 39 // say which stores you have read, and whether one was damaged

	MethodAccounts   gossip.Method = 41 // send your copies of some customers' accounts
	MethodDiscards   gossip.Method = 43 // send the names that the file of your limits discards
	MethodDepartures gossip.Method = 45 // say how long former members have been away
	MethodRefill     gossip.Method = 46 // record the refill of some customers' token buckets
)
