package redis

import (
	"runtime/debug"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/frontend/access"
	"github.com/openclaw/edge/node/internal/request/netset"
)

// command describes a command: its name, the access level that it needs, its minimum number of
// arguments, and its handler.
type command struct {
	name    string
	who     access.Who
	minArgs int
	decides bool                            // it needs the node's data
	run     func(t *session, args [][]byte) // appends exactly one reply
}

// findCommand returns the decision or connection command of this name, in any letter case.
func findCommand(name []byte) (c command, found bool) {
	if d := findDecisionCommand(name); d != nil {
		return command{name: d.name, who: d.who, decides: true, run: d.run}, true
	}
	for i := range connectionCommands {
		if is(name, connectionCommands[i].name) {
			return connectionCommands[i], true
		}
	}
	return command{}, false
}

// dispatch appends the reply to one command. Inside a transaction, it queues the command.
func (t *session) dispatch(words [][]byte) {
	start := len(t.out)
	c, found := findCommand(words[0])
	switch {
	case found && (c.name != "GET" || !isHTTP(words)):
		if t.admit(&c, words[1:]) {
			switch {
			case t.tx.open && c.name != "QUIT":
				t.enqueue(c.name, words)
			case c.decides && t.tx.queued == 0 && !t.awaitData(): // EXEC waits for its whole transaction
				t.decline(&c, words[1:])
			default:
				t.execute(&c, words[1:])
			}
			return
		}
	case t.controlTransaction(words):
		return
	case isHTTP(words):
		c.name = unknownCommand
		t.fail("this port serves the Redis protocol, not HTTP")
		t.quit = true
	default:
		c.name = unknownCommand
		t.fail("unknown command " + quoted(words[0]) + "; the rate limiting commands are " + decisionNames())
	}
	t.count(c.name, resultOf(t.out[start:]))
	t.tx.abort(previousErrors)
}

// isHTTP reports whether a line belongs to an HTTP request. Any web page can make a browser post
// commands to a port on localhost, so the connection must end before the body. The Host header
// catches a method that is also the name of a command.
func isHTTP(words [][]byte) bool {
	name := words[0]
	return len(words) == 3 && strings.HasPrefix(view(words[2]), "HTTP/") || is(name, "POST") || is(name[:min(len(name), 5)], "Host:")
}

// admit reports whether the client may run the command with these arguments. If not, it appends the
// error.
func (t *session) admit(c *command, args [][]byte) bool {
	if len(args) < c.minArgs {
		t.failArity(c.name)
		return false
	}
	t.tokenUsage.Count()
	if c.who > t.level {
		if no := t.Gate.Ask(c.who, netset.IsLoopback(t.Address), t.token, t.peer); no != nil {
			decision.RejectionsOf(t.Limiter).BadToken()
			t.failWith("NOAUTH", strings.Replace(no.Detail, "Authorization: Bearer TOKEN", "AUTH TOKEN", 1))
			return false
		}
		t.level = c.who
	}
	return true
}

// execute runs and counts a command. If it panics, an error replaces what it has written, so that
// later replies stay in order.
func (t *session) execute(c *command, args [][]byte) {
	start := len(t.out)
	defer func() {
		if fault := recover(); fault != nil {
			t.reportPanic(fault, c.name, t.peer)
			t.out = t.out[:start]
			t.fail("internal error; see the node's log for details")
		}
		t.count(c.name, resultOf(t.out[start:]))
	}()
	c.run(t, args)
}

// reportPanic logs and counts a recovered panic. Arguments are not logged, as they may be tokens or
// API keys.
func (s *Server) reportPanic(fault any, command, peer string) {
	s.Log.Error("redis: panic in handler", "panic", fault, "command", command, "peer", peer, "stack", string(debug.Stack()))
	if s.Panics != nil {
		s.Panics.Inc()
	}
}

func (t *session) failArity(name string) {
	t.fail("wrong number of arguments for '" + strings.ToLower(name) + "' command")
}

// decisionNames lists the decision commands for an error message.
func decisionNames() string {
	names := make([]string, len(decisionCommands))
	for i := range decisionCommands {
		names[i] = decisionCommands[i].name
	}
	last := len(names) - 1
	return strings.Join(names[:last], ", ") + " and " + names[last]
}

// quoted returns the start of a client's word for an error message.
func quoted(word []byte) string {
	return "'" + strings.ToValidUTF8(api.Redact(view(word[:min(len(word), 32)])), "?") + "'"
}
