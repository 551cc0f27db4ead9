package decision

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/units"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve"
	"github.com/openclaw/edge/node/internal/settings/ratetext"
)

// Args are named arguments as text: the parameters of an HTTP request, or the NAME=VALUE words of a
// Redis command. Names are case-insensitive.
type Args []Arg

// Arg is one of Args.
type Arg struct {
	Name, Value string
}

const maxArgs = 256 // a group of 64 limits can have three keys and an amount for each

// Get returns the value of an argument.
func (args Args) Get(name string) (value string, given bool) {
	for _, a := range args {
		if strings.EqualFold(a.Name, name) {
			return a.Value, true
		}
	}
	return "", false
}

// Value returns the value of an argument, or "" if it is not given.
func (args Args) Value(name string) string {
	value, _ := args.Get(name)
	return value
}

// Add appends an argument. It rejects a repeated name, as it would be unclear which value counts.
func (args *Args) Add(name, value string) error {
	if _, given := args.Get(name); given {
		return api.Refuse("%.64s appears twice; specify it once", api.Redact(name))
	}
	if len(*args) == maxArgs {
		return api.Refuse("too many parameters (maximum %d)", maxArgs)
	}
	*args = append(*args, Arg{Name: name, Value: value})
	return nil
}

// Only returns an error if an argument is not in names. kind is the word for an argument in the
// error message, such as "parameter".
func (args Args) Only(kind string, names []string) error {
	for _, a := range args {
		if !HasName(names, a.Name) {
			accepted := cmp.Or(strings.Join(names, ", "), "none")
			advice := "remove it"
			if HasName(names, "cost") && HasName([]string{"amount", "tokens", "count", "weight", "n"}, a.Name) {
				advice = "did you mean cost?"
			}
			return api.WithCode(api.CodeUnknownName,
				api.Refuse("%.64s: unknown %s (accepted: %s); %s", api.Redact(a.Name), kind, accepted, api.DidYouMean(a.Name, names, advice)))
		}
	}
	return nil
}

// TTL parses the argument "ttl". It returns reserve.DefaultTTL if there is none.
func (args Args) TTL() (time.Duration, error) {
	text, given := args.Get("ttl")
	if !given {
		return reserve.DefaultTTL, nil
	}
	ttl, err := time.ParseDuration(text)
	if err != nil {
		return 0, api.Refuse("ttl must be a duration with a unit, such as 90s or 5m, from %v to %gh (at most %gm for a renewal)",
			reserve.MinTTL, reserve.MaxTTL.Hours(), reserve.MaxRenewal.Minutes())
	}
	return ttl, nil
}

// HasName reports whether a name is in a list, ignoring case.
func HasName(names []string, name string) bool {
	return slices.ContainsFunc(names, func(known string) bool { return strings.EqualFold(known, name) })
}

// appendNew appends the names that are not in the list yet.
func appendNew(list []string, names ...string) []string {
	for _, name := range names {
		if name != "" && !HasName(list, name) {
			list = append(list, name)
		}
	}
	return list
}

func appendAmountNames(names []string, limits []*limiter.Limit) []string {
	for _, l := range limits {
		names = appendNew(names, l.Amount)
	}
	return names
}

// ParseTokens parses a whole number of tokens in the range [least, crdt.MaxUsed]. The parameter
// name identifies the argument in the error message.
func ParseTokens(name, text string, least int64) (int64, error) {
	n, err := strconv.ParseUint(text, 10, 63)
	if err != nil || int64(n) < least || int64(n) > crdt.MaxUsed {
		return 0, api.Refuse("%s must be an integer from %d to %d", name, least, crdt.MaxUsed)
	}
	return int64(n), nil
}

// ParseSize reads the capacity and the refill rate that a caller supplies for a limit.
func ParseSize(name, capacity, refillRate string) (limit.Size, error) {
	tokens, err := ParseTokens("capacity", capacity, 0)
	rate, rateErr := ratetext.Parse(refillRate)
	if errors.Is(rateErr, units.ErrAmbiguous) {
		return limit.Size{}, api.Refuse("%s: %v", name, rateErr)
	}
	if err != nil || rateErr != nil {
		return limit.Size{}, api.Refuse("%s requires a valid capacity and refill_rate together, as in capacity=100&refill_rate=10 or capacity=100&refill_rate=600/m", name)
	}
	return limit.Size{Capacity: crdt.Milli(tokens) * crdt.Token, Rate: rate}, nil
}

// CostName returns the name of the argument that gives Request.Cost.
func (op Op) CostName() string {
	if op == Credit || op == TopUp {
		return "tokens"
	}
	return "cost"
}

// ArgNames returns the arguments that Parse accepts for a request.
func (s *Service) ArgNames(req *Request) []string { return s.argNames(req, make([]string, 0, 8)) }

// argNames implements ArgNames, using the memory of the empty slice names. It is a separate
// function so that ArgNames is inlined, which keeps that memory on the caller's stack.
func (s *Service) argNames(req *Request, names []string) []string {
	limits := s.Limits(req)
	if req.Key == "" && req.Source == nil {
		names = appendKeyNames(names, limits)
	}
	if req.Op == Reset {
		return appendNew(appendNew(names, "only"), ConfirmArg)
	}
	names = appendNew(names, req.Op.CostName())
	switch req.Op {
	case Reserve:
		names = appendNew(names, "ttl")
	case Read: // a read accepts the parameters of all other operations, so that callers can reuse their queries
		names = appendNew(names, "tokens", "ttl", "capacity", "refill_rate")
	}
	names = appendAmountNames(names, limits)
	if slices.ContainsFunc(limits, (*limiter.Limit).Sized) {
		names = appendNew(names, "capacity", "refill_rate")
	}
	return names
}

// Parse fills in a request from args. The request must have its Op and Name, and may have its Key.
// Unknown arguments are rejected, because ignoring a misspelled cost would let too much traffic
// through.
func (s *Service) Parse(req *Request, args Args) (err error) {
	s.set(req)
	if len(args) == 0 {
		return nil
	}
	limits := s.Limits(req)
	if limits == nil { // Do reports an unknown limit, which is the more useful error
		return nil
	}
	if err := args.Only("parameter", s.ArgNames(req)); err != nil {
		return s.explainUnknownArg(req, args, err)
	}
	var keyRoom, amountRoom [8]string
	keys, amounts := appendKeyNames(keyRoom[:0], limits), appendAmountNames(amountRoom[:0], limits)
	for _, a := range args {
		if req.Key == "" && req.Source == nil && HasName(keys, a.Name) {
			req.Keys = append(req.Keys, a)
		}
		name := strings.ToLower(a.Name)
		switch {
		case req.Op == Reset && (name == "only" || name == ConfirmArg):
			err = req.parseResetOption(name, a.Value)
		case HasName(amounts, name):
			var n int64
			n, err = ParseTokens(name, a.Value, 0)
			req.Amounts = append(req.Amounts, Amount{name, n})
			if err != nil && req.onlySkipped(limits, func(l *limiter.Limit) bool { return strings.EqualFold(l.Amount, name) }) {
				err = nil // the amount is 0, as if it were missing
			}
		case name == req.Op.CostName() && req.Op != Read:
			req.Cost, err = ParseTokens(name, a.Value, req.leastCost(limits))
			req.HasCost = true
		case name == "ttl" && req.Op == Reserve:
			req.TTL, err = args.TTL()
			if err == nil {
				err = reserve.CheckTTL(req.TTL)
			}
		case (name == "capacity" || name == "refill_rate") && slices.ContainsFunc(limits, (*limiter.Limit).Sized):
			req.Size, err = ParseSize(req.Name, args.Value("capacity"), args.Value("refill_rate"))
			req.HasSize = true
			if err != nil && req.onlySkipped(limits, (*limiter.Limit).Sized) {
				req.badSize, err = err, nil
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// parseResetOption reads the argument only or confirm, unless a key has that name.
func (req *Request) parseResetOption(name, value string) error {
	if _, isKey := req.Keys.Get(name); isKey {
		return nil
	}
	if name == ConfirmArg {
		return req.parseConfirm(value)
	}
	return req.parseOnly(value)
}

// explainUnknownArg returns the error to report for an unknown argument. err is the error from
// Args.Only.
func (s *Service) explainUnknownArg(req *Request, args Args, err error) error {
	limits := s.Limits(req)
	if args.Value("capacity") != "" && args.Value("refill_rate") != "" && !slices.ContainsFunc(limits, (*limiter.Limit).Sized) {
		return api.Refuse("%v, or set sized_by: caller in the limit's config", err)
	}
	return err
}

// leastCost returns the smallest valid cost, which is normally 1. It is 0 for a charge, whose
// request may have been counted already, for a take by middleware, and for the estimate of a
// reservation. In the reservation of a group, the cost counts requests and is not an estimate.
func (req *Request) leastCost(limits []*limiter.Limit) int64 {
	if req.Op == Charge || req.mayBeFree() || req.Op == Reserve && !isGroup(req, limits) {
		return 0
	}
	return 1
}

// ParseWords is like ParseKeyed for the words of a command, such as org=acme tokens=900. A word is
// read as NAME=VALUE only if the name is known. Otherwise the whole word is the customer's key.
func (s *Service) ParseWords(req *Request, words []string) error {
	if s.Limits(req) == nil {
		return s.NotALimit(req)
	}
	var args Args
	names := s.ArgNames(req)
	keyed := s.hasIdempotencyWord(req, words, names)
	for _, word := range words {
		name, value, named := strings.Cut(word, "=")
		switch {
		case named && (HasName(names, name) || keyed && s.IsIdempotencyArg(req, name)):
			if err := args.Add(name, value); err != nil {
				return err
			}
		case req.Key == "":
			req.Key = word
		default:
			word = "…"
			if named && strings.Trim(value, "=") != "" { // either this word or the one already read as the key may be a secret, so hide the value
				word = api.Redact(name) + "=…"
			}
			return api.Refuse("unexpected argument %.64q: the key for %s was already given (accepted parameters: %s)",
				word, req.Name, strings.Join(names, ", "))
		}
	}
	return s.ParseKeyed(req, args)
}

// Pairs reads words that are all NAME=VALUE.
func Pairs(words []string) (args Args, err error) {
	for _, word := range words {
		name, value, named := strings.Cut(word, "=")
		if !named {
			return nil, api.Refuse("invalid argument %.64q; expected NAME=VALUE, as in used=812", api.Redact(word))
		}
		if err := args.Add(name, value); err != nil {
			return nil, err
		}
	}
	return args, nil
}

// ArgsOf returns the entries of maps as arguments.
func ArgsOf(maps ...map[string]string) (args Args, err error) {
	for _, values := range maps {
		for name, value := range values {
			if err := args.Add(name, value); err != nil {
				return nil, err
			}
		}
	}
	return args, nil
}
