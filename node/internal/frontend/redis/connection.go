package redis

import (
	"path"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/frontend/access"
)

// connectionCommands are what client libraries send to set up and check a connection. None needs a
// token. Libraries also probe with SENTINEL, CLUSTER and SUBSCRIBE, and accept an error for those.
var connectionCommands = []command{
	{name: "PING", run: (*session).replyPing},
	{name: "ECHO", minArgs: 1, run: (*session).replyEcho},
	{name: "HELLO", run: (*session).replyHello},
	{name: "AUTH", minArgs: 1, run: (*session).replyAuth},
	{name: "SELECT", minArgs: 1, run: (*session).replySelect},
	{name: "CLIENT", minArgs: 1, run: (*session).replyClient},
	{name: "INFO", run: (*session).replyInfo},
	{name: "COMMAND", run: (*session).replyCommand},
	{name: "CONFIG", minArgs: 1, run: (*session).replyConfig},
	{name: "GET", minArgs: 1, run: (*session).replyGet},
	{name: "QUIT", run: (*session).replyQuit},
}

// redisVersion is reported to clients, which choose their handshake by it.
const redisVersion = "7.0.0"

// replyPing fails on a loading node, in the words of Redis, so that health checks keep callers away
// from it.
func (t *session) replyPing(args [][]byte) {
	switch {
	case t.gate().IsLoading():
		t.failWith("LOADING", "Redis is loading the dataset in memory")
	case len(args) == 0:
		t.say("PONG")
	default:
		t.replyEcho(args)
	}
}

func (t *session) replyEcho(args [][]byte) { t.text(view(args[0])) }

// replyHello handles HELLO [VERSION [AUTH USER TOKEN] [SETNAME NAME]]. The protocol changes only if
// the command succeeds.
func (t *session) replyHello(args [][]byte) {
	resp3, name := t.resp3, t.clientName
	if len(args) > 0 {
		version := view(args[0])
		if version != "2" && version != "3" {
			t.failWith("NOPROTO", "unsupported protocol version")
			return
		}
		resp3 = version == "3"
	}
	for i := 1; i < len(args); i++ {
		switch {
		case is(args[i], "AUTH") && i+2 < len(args):
			if i += 2; !t.authenticate(args[i]) {
				return
			}
		case is(args[i], "SETNAME") && i+1 < len(args):
			i++
			name = string(args[i])
		}
	}
	t.resp3, t.clientName = resp3, name
	proto := int64(2)
	if resp3 {
		proto = 3
	}
	// Some clients read the fields by position, so the order is that of Redis.
	t.mapHead(7)
	t.bulkStrings("server", "redis", "version", redisVersion, "proto")
	t.number(proto)
	t.text("id")
	t.number(t.clientID)
	t.bulkStrings("mode", "standalone", "role", "master", "modules")
	t.head('*', 0)
}

// replyAuth handles AUTH [USER] TOKEN. The user is ignored.
func (t *session) replyAuth(args [][]byte) {
	if t.authenticate(args[len(args)-1]) {
		t.say("OK")
	}
}

// authenticate reports whether the token is valid. If not, it appends the error.
func (t *session) authenticate(token []byte) bool {
	t.token, t.level = "Bearer "+string(token), t.Gate.Free
	t.tokenUsage = nil
	if t.Gate.Ask(access.Authorized, false, t.token, t.peer) != nil {
		decision.RejectionsOf(t.Limiter).BadToken()
		t.failWith("WRONGPASS", "invalid API token")
		return false
	}
	t.level = max(t.level, access.Authorized)
	t.tokenUsage = t.Gate.UsageOf(t.token)
	return true
}

func (t *session) replySelect(args [][]byte) {
	if view(args[0]) != "0" {
		t.fail("only database 0 is supported")
		return
	}
	t.say("OK")
}

func (t *session) replyClient(args [][]byte) {
	switch sub := args[0]; {
	case is(sub, "ID"):
		t.number(t.clientID)
	case is(sub, "SETINFO"):
		t.say("OK")
	case is(sub, "SETNAME"):
		if len(args) > 1 {
			t.clientName = string(args[1])
		}
		t.say("OK")
	case is(sub, "GETNAME") && t.clientName == "":
		t.null()
	case is(sub, "GETNAME"):
		t.text(t.clientName)
	default:
		t.fail("unknown subcommand " + quoted(sub) + ": CLIENT supports ID, SETINFO, SETNAME and GETNAME")
	}
}

// replyInfo returns all sections, whichever were requested.
func (t *session) replyInfo([][]byte) {
	loading := "0"
	if t.gate().IsLoading() {
		loading = "1"
	}
	t.verbatim("# Server\r\nredis_version:" + redisVersion + "\r\nredis_mode:standalone\r\n\r\n" +
		"# Persistence\r\nloading:" + loading + "\r\n\r\n" +
		"# Replication\r\nrole:master\r\nconnected_slaves:0\r\n\r\n" +
		"# Cluster\r\ncluster_enabled:0\r\n")
}

// replyCommand handles COMMAND. The reply lists no commands, but has the type that Redis uses for
// each subcommand.
func (t *session) replyCommand(args [][]byte) {
	switch {
	case len(args) > 0 && is(args[0], "DOCS"):
		t.mapHead(0)
	case len(args) > 0 && is(args[0], "COUNT"):
		t.number(0)
	case len(args) > 0 && is(args[0], "INFO"):
		t.head('*', len(args)-1)
		for range args[1:] {
			t.null()
		}
	default:
		t.head('*', 0)
	}
}

// configParameters are those that clients and redis-benchmark read when they connect.
var configParameters = [][2]string{{"databases", "1"}, {"timeout", "0"}, {"save", ""}, {"appendonly", "no"}}

// replyConfig handles CONFIG GET PATTERN...
func (t *session) replyConfig(args [][]byte) {
	if !is(args[0], "GET") {
		t.fail("unknown subcommand " + quoted(args[0]) + ": CONFIG supports only GET; change settings in the node's config file")
		return
	}
	var pairs []string
	for _, p := range configParameters {
		if slices.ContainsFunc(args[1:], func(pattern []byte) bool {
			matches, _ := path.Match(strings.ToLower(view(pattern)), p[0]) // a malformed pattern matches nothing
			return matches
		}) {
			pairs = append(pairs, p[:]...)
		}
	}
	t.mapHead(len(pairs) / 2)
	t.bulkStrings(pairs...)
}

// tieBreakerKey is read by StackExchange.Redis on every connect, to choose among several primaries.
const tieBreakerKey = "__Booksleeve_TieBreak"

// replyGet returns null for tieBreakerKey, and an error for any other key. A null would hide that a
// cache client was pointed at the wrong port.
func (t *session) replyGet(args [][]byte) {
	if view(args[0]) == tieBreakerKey {
		t.null()
		return
	}
	t.fail("GET is not supported because a rate limiter stores no values; the rate limiting commands are " + decisionNames())
}

func (t *session) replyQuit([][]byte) {
	t.say("OK")
	t.quit = true
}
