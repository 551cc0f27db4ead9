// Package audit logs who has changed or exported customer data, in one format for all front ends.
//
// A front end describes the sender of a request as a [Caller], and the code that carries out an
// operation passes an [Event] to [Caller.Record]. Events that applications cause with every request
// are sampled: see log.go.
package audit

import (
	"context"
	"log/slog"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Action is a kind of event.
type Action struct {
	name, message string
	level         slog.Level
}

// The actions. The manual lists them in reference/formats.md.
var (
	TopUp    = Action{"topup", "top-up granted", slog.LevelInfo}
	Revoke   = Action{"revoke", "top-up revoked", slog.LevelInfo}
	Reset    = Action{"reset", "usage reset", slog.LevelInfo}
	Unlock   = Action{"unlock", "lockout reset", slog.LevelInfo}
	Credit   = Action{"credit", "tokens credited", slog.LevelInfo}
	Refund   = Action{"refund", "take refunded", slog.LevelInfo}
	Plan     = Action{"plan", "customer updated", slog.LevelInfo}
	Override = Action{"override", "customer updated", slog.LevelInfo}
	Block    = Action{"block", "customer updated", slog.LevelInfo}
	Unblock  = Action{"unblock", "customer updated", slog.LevelInfo}
	Clear    = Action{"clear", "customer updated", slog.LevelInfo}
	Import   = Action{"import", "plans imported", slog.LevelInfo}
	Export   = Action{"export", "data exported", slog.LevelInfo}
	Backup   = Action{"backup", "backup downloaded", slog.LevelInfo}
	Restore  = Action{"restore", "backup restored", slog.LevelWarn}
	Erase    = Action{"erase", "customer erased", slog.LevelWarn}

	ImportRatings = Action{"import_ratings", "ratings imported", slog.LevelInfo}
	WithdrawVotes = Action{"withdraw_votes", "votes withdrawn", slog.LevelWarn}
	RemoveRatings = Action{"remove_ratings", "ratings removed", slog.LevelWarn}
	Forget        = Action{"forget", "node removed from the member list", slog.LevelWarn}
	Failover      = Action{"failover", "backup buckets set", slog.LevelWarn}
	Refill        = Action{"refill", "refill pause set", slog.LevelWarn}
)

// Event is an operation that has taken effect. Empty fields are left out of its line.
type Event struct {
	Action   Action
	Customer string // such as org=acme; never a secret
	Limit    string
	Amount   *int64 // the number of tokens, or of items in a file
	Details  []any  // further keys and values, as for slog
	Err      error  // the caller got this error, although the operation may have taken effect
	Routine  bool   // applications may do this for every request, so the line may be omitted
}

// Caller is the sender of a request. A nil Caller, or one without a Log, records nothing.
type Caller struct {
	Log        *Log
	Via        string // the front end: http, redis, envoy or go
	Credential string // the kind of token, never the token itself
	Peer       string // address of the connection
	Client     string // the client's address according to Peer, if Peer is a trusted proxy
	Actor      string // the person or system that the caller claims to act for; not yet sanitized
}

// Record logs an event. It may wait for the log's output, so the caller must hold no lock.
func (c *Caller) Record(e Event) {
	if c == nil || c.Log == nil {
		return
	}
	actor := printable(c.Actor)
	if e.Routine && !c.Log.admit(source{e.Action, e.Limit, c.Credential, actor}, e.Amount) {
		return
	}
	args := appendTexts(nil, "action", e.Action.name, "customer", e.Customer, "limit", e.Limit)
	if e.Amount != nil {
		args = append(args, "amount", *e.Amount)
	}
	args = appendTexts(append(args, e.Details...), "via", c.Via, "credential", c.Credential, "peer", c.Peer, "client", c.Client, "actor", actor)
	if e.Err != nil {
		args = append(args, "err", e.Err)
	}
	c.Log.out.Log(context.Background(), e.Action.level, "audit: "+e.Action.message, args...)
}

// appendTexts appends the pairs of key and value whose value is not empty.
func appendTexts(args []any, pairs ...string) []any {
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			args = append(args, pairs[i], pairs[i+1])
		}
	}
	return args
}

// maxActor is the length at which an actor is cut off, in bytes.
const maxActor = 128

// printable returns a bounded copy of an actor, with a question mark for each byte or character
// that is not printable text.
func printable(actor string) string {
	var b strings.Builder
	for _, r := range strings.TrimSpace(actor) {
		if r == utf8.RuneError || !unicode.IsPrint(r) && !unicode.Is(unicode.Join_Control, r) { // Persian and Indic names have joiners
			r = '?'
		}
		if b.Len()+utf8.RuneLen(r) > maxActor {
			break
		}
		b.WriteRune(r)
	}
	return b.String()
}

type contextKey struct{}

// NewContext returns a context that carries a Caller.
func NewContext(ctx context.Context, c *Caller) context.Context {
	return context.WithValue(ctx, contextKey{}, c)
}

// FromContext returns the Caller that NewContext stored in ctx, or nil.
func FromContext(ctx context.Context) *Caller {
	c, _ := ctx.Value(contextKey{}).(*Caller)
	return c
}
