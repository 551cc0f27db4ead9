package view

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/request/key"
)

// Why explains why requests of these customers are denied, or returns "" if all limits allow the
// next one. It has a sentence for each block, and for each limit that concerns them and denies. The
// first is the reason that a request to all limits would get. A chain counts as one limit.
func Why(customers []api.Customer, keys []Key) string {
	sentences := blocks(customers)
	namesBlock := len(sentences) > 0
	chains := slices.DeleteFunc(chainsOf(keys), func(c chain) bool { return !c.concerns() && !c[0].Next.Blocked })
	for _, c := range denying(chains) {
		if !c[0].Next.Blocked {
			sentences = append(sentences, c.why())
			continue
		}
		if !namesBlock {
			sentences, namesBlock = append(sentences, c.why()), true
		}
		if b := c.balance(); b.Left == 0 && !b.Unlimited && c.concerns() { // lifting the block would not be enough
			sentences = append(sentences, "Nothing is left of "+c.name())
		}
	}
	if len(sentences) == 0 {
		return ""
	}
	return strings.Join(sentences, ". ") + "."
}

// blocks returns a sentence for each customer who is blocked.
func blocks(customers []api.Customer) (sentences []string) {
	for _, c := range customers {
		switch {
		case c.Blocked != "" && c.BlockedUntil != nil:
			sentences = append(sentences, fmt.Sprintf("%s is blocked until %s (%s)", c.Customer, instant(*c.BlockedUntil), c.Blocked))
		case c.Blocked != "":
			sentences = append(sentences, fmt.Sprintf("%s is blocked (%s)", c.Customer, c.Blocked))
		case c.BlockedBy != "" && !isPartlyBlocked(&c):
			sentences = append(sentences, fmt.Sprintf("%s is in the blocked network %s", c.Customer, c.BlockedBy))
		}
		if c.BlockedBy != "" && isPartlyBlocked(&c) {
			sentences = append(sentences, fmt.Sprintf("The address is in %s, a blocked part of %s", c.BlockedBy, c.Customer))
		}
	}
	return sentences
}

// isPartlyBlocked reports whether the blocked network in c.BlockedBy is only a part of the
// customer's network. That can happen after an edit of the key's prefix length.
func isPartlyBlocked(c *api.Customer) bool {
	_, block, _ := strings.Cut(c.BlockedBy, "=")
	_, client, _ := strings.Cut(c.Customer, "=")
	return key.ParseNetwork(block).Bits() > key.ParseNetwork(client).Bits()
}

// denying returns the chains that would deny the next request, the tightest first.
func denying(chains []chain) (all []chain) {
	asks := make([]limiter.Ask, len(chains))
	for i, c := range chains {
		asks[i] = c[0].Next
	}
	tightest := limiter.Tightest(asks)
	for i, c := range chains {
		switch {
		case asks[i].Allowed:
		case tightest == &asks[i]:
			all = slices.Insert(all, 0, c)
		default:
			all = append(all, c)
		}
	}
	return all
}

// why explains a denial.
func (k *Key) why() string {
	a := &k.Next
	b := &k.Bucket
	l := k.Numbers
	name, left := l.Name+k.scope(), l.Effective()-b.Used
	used := fmt.Sprintf("%s of %s", amount(b.Used), amount(l.Effective()))
	switch {
	case a.Blocked:
		return l.Customer(a.Key).Name + " is blocked"
	case a.Undecided:
		return fmt.Sprintf("The strict limit %s denies all requests on this node, which reaches no leader", name)
	case l.CountWhen != nil && (a.LockedFor > 0 || left < crdt.Token):
		return fmt.Sprintf("The customer is banned by %s%s; %s", name, k.step(), k.banEnd())
	case a.LockedFor > 0 && a.RetryAfter == a.LockedFor:
		return fmt.Sprintf("The customer exceeded %s and is locked out for another %s%s", name, span(a.LockedFor), k.step())
	case a.LockedFor > 0:
		return fmt.Sprintf("The customer is locked out of %s for another %s%s, and has also used %s; %s", name, span(a.LockedFor), k.step(), used, k.relief())
	case left >= crdt.Token:
		return fmt.Sprintf("The cluster is partitioned, and this node may spend no more of %s, although only %s are used", name, used)
	case l.Effective() == 0 && l.Conditional() && k.applies == always:
		return fmt.Sprintf("The limit %s applies to this address and allows no requests, because its capacity is 0", name)
	case l.InFlight:
		return fmt.Sprintf("The concurrency limit %s is full, with %s requests running", name, used)
	case l.Effective() == 0:
		return fmt.Sprintf("The customer has no balance in %s; %s", name, k.relief())
	case left.Tokens()+k.Reserved >= 1:
		return fmt.Sprintf("Open reservations hold the rest of %s, with %s used or reserved; requests are allowed when enough of them are settled or expire", name, used)
	case l.Sliding > 0:
		return fmt.Sprintf("The sliding window %s is full (%s); %s", name, used, k.relief())
	case l.Quota().Window != crdt.NoWindow:
		return fmt.Sprintf("The quota %s is used up (%s); %s", name, used, k.relief())
	}
	return fmt.Sprintf("The rate limit %s is exceeded; %s", name, k.relief())
}

// scope returns a note that the limit is global or conditional. It returns "" if the limit applies
// to all requests of one customer.
func (k *Key) scope() (text string) {
	if len(k.Numbers.Keys) == 0 {
		text += " (shared by all customers)"
	}
	if k.applies == sometimes {
		text += " (for requests that match its conditions)"
	}
	return text
}

// step says how far a key's lockouts have escalated, or returns "" if they do not.
func (k *Key) step() string {
	if k.Bucket.LockoutStep == 0 {
		return ""
	}
	return fmt.Sprintf(" (step %d of %d)", k.Bucket.LockoutStep, len(k.Numbers.Lockouts()))
}

// banEnd returns a clause that says when a ban will end.
func (k *Key) banEnd() string {
	if k.Next.RetryAfter == api.Never {
		return "the ban lasts until it is reset"
	}
	return "the ban ends in " + span(k.Next.RetryAfter)
}

// relief returns a clause that says when or how a denial for lack of tokens will end.
func (k *Key) relief() string {
	end, next := k.Numbers.AfterOverride(k.Next.Key)
	switch l, wait := k.Numbers, k.Next.RetryAfter; {
	case next != nil && wait != api.Never && k.now.Add(wait).Sub(end).Abs() < time.Second:
		return "its override ends at " + instant(end)
	case wait == api.Never && l.Window != crdt.NoWindow, l.Window == crdt.Lifetime:
		return "it needs a top-up or a larger capacity"
	case wait == api.Never:
		return "it needs a larger capacity"
	case l.Window != crdt.NoWindow:
		return "it resets at " + instant(l.End())
	default:
		return "the next request is allowed in " + span(wait)
	}
}

func instant(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }

func amount(m crdt.Milli) string { return strconv.FormatInt((m + crdt.Token/2).Whole(), 10) }

// span formats a duration, rounded up to whole seconds and without trailing zero units: 30m instead
// of 30m0s.
func span(d time.Duration) string {
	text := (d + time.Second - 1).Truncate(time.Second).String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}
