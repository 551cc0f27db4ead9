package redis

import "encoding/binary"

// maxQueued bounds the memory of one transaction, in bytes. A typical take needs 30 to 60.
const maxQueued = 1 << 20

// Reasons for which EXEC fails. The first has the wording of Redis.
const (
	previousErrors = "Transaction discarded because of previous errors."
	tooLarge       = "Transaction discarded because its commands exceed 1 MiB; send fewer at a time, or use a pipeline without MULTI."
)

// transaction holds the commands between MULTI and EXEC. Either all of them run, in order, or none
// does. Unlike in Redis, commands of other connections may run in between: buckets are locked one
// decision at a time.
type transaction struct {
	open    bool
	aborted string // why EXEC will fail; "": it will not
	queued  int    // commands in queue
	queue   []byte // per command: the number of words (1 byte), then per word its length (2 bytes) and its bytes
}

// abort makes the EXEC of an open transaction fail. The first reason is kept.
func (tx *transaction) abort(reason string) {
	if tx.open && tx.aborted == "" {
		*tx = transaction{open: true, aborted: reason}
	}
}

// reset ends the transaction. A small queue is kept for the next one.
func (tx *transaction) reset() {
	if cap(tx.queue) > maxCommand {
		tx.queue = nil
	}
	*tx = transaction{queue: tx.queue[:0]}
}

// enqueue copies a command into the open transaction.
//
// Only the command that exceeds the bound gets an error. Later ones are dropped with the short
// QUEUED, as in Redis: clients send a whole transaction before they read, and a long error for each
// command would fill the socket and stall both sides.
func (t *session) enqueue(name string, words [][]byte) {
	tx := &t.tx
	if tx.aborted == "" {
		size := 1
		for _, word := range words {
			size += 2 + len(word)
		}
		if len(tx.queue)+size > maxQueued {
			tx.abort(tooLarge)
			t.fail(tooLarge)
			t.count(name, resultError)
			return
		}
		tx.queued++
		tx.queue = append(tx.queue, byte(len(words)))
		for _, word := range words {
			tx.queue = append(binary.BigEndian.AppendUint16(tx.queue, uint16(len(word))), word...)
		}
	}
	t.say("QUEUED")
}

// dequeue appends the words of the first command in queue to words, and returns the rest of the queue.
func dequeue(words [][]byte, queue []byte) (_ [][]byte, rest []byte) {
	rest = queue[1:]
	for range queue[0] {
		end := 2 + int(binary.BigEndian.Uint16(rest))
		words, rest = append(words, rest[2:end:end]), rest[end:]
	}
	return words, rest
}

var transactionCommands = []string{"MULTI", "EXEC", "DISCARD"}

// controlTransaction runs MULTI, EXEC or DISCARD, and reports whether the command was one of them.
func (t *session) controlTransaction(words [][]byte) bool {
	for _, name := range transactionCommands {
		if is(words[0], name) {
			t.count(name, t.runTransactionCommand(name, words[1:]))
			return true
		}
	}
	return false
}

func (t *session) runTransactionCommand(name string, args [][]byte) outcome {
	tx := &t.tx
	if len(args) > 0 {
		tx.abort(previousErrors)
	}
	switch {
	case name == "EXEC" && tx.aborted != "":
		t.failWith("EXECABORT", tx.aborted)
		tx.reset()
	case len(args) > 0:
		t.failArity(name)
	case name == "MULTI" && tx.open:
		t.fail("MULTI calls can not be nested")
	case name == "MULTI":
		tx.open = true
		t.say("OK")
		return resultOK
	case !tx.open:
		t.fail(name + " without MULTI")
	case name == "DISCARD":
		tx.reset()
		t.say("OK")
		return resultOK
	case !t.awaitData():
		t.quit = true
	default:
		t.runQueued()
		return resultOK
	}
	return resultError
}

// runQueued runs the transaction to its end, even if the client has gone. Replies are sent as they
// accumulate.
func (t *session) runQueued() {
	t.head('*', t.tx.queued)
	words := make([][]byte, 0, maxWords)
	t.tx.open = false
	for queue := t.tx.queue; len(queue) > 0; {
		words, queue = dequeue(words[:0], queue)
		t.dispatch(words) // checks the permission again, as AUTH may be in the queue
		if len(t.out) >= maxReplies {
			t.flush()
		}
	}
	t.tx.reset()
}
