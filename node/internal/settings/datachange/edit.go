package datachange

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/request/key"
)

// Edit is what becomes of one limit. Its methods say which data the new limits still apply.
type Edit struct {
	Old  *crdt.Definition
	Next *crdt.Definition // nil if the limit is removed

	was, now keySetting
}

// keySetting is a limit's parsed key. For a removed limit, it has the parts of all remaining limits,
// because accounts belong to a key name and not to a limit.
type keySetting struct {
	names []string
	parts []key.Part
}

func (k *keySetting) add(d *crdt.Definition) {
	names, _ := d.KeyNames()
	k.names, k.parts = append(k.names, names...), append(k.parts, keyParts(d)...)
}

func (k *keySetting) index(name string) int {
	return slices.IndexFunc(k.names, func(own string) bool { return strings.EqualFold(own, name) })
}

// find is like index, but prefers the part that finds the same accounts as like.
func (k *keySetting) find(name string, like key.Part) int {
	for i, own := range k.names {
		if strings.EqualFold(own, name) && sameButForHash(like, k.parts[i]) {
			return i
		}
	}
	return k.index(name)
}

// Edits returns an Edit for each limit of before, sorted by name. The definitions must be normalized.
func Edits(before, after []crdt.Definition) (edits []Edit) {
	now := catalogOf(after)
	var remaining keySetting
	for _, d := range now.limits {
		remaining.add(d)
	}
	for _, old := range catalogOf(before).limits {
		e := Edit{Old: old}
		e.was.add(old)
		if i, kept := slices.BinarySearchFunc(now.limits, old, byName); kept {
			e.Next = now.limits[i]
			e.now.add(e.Next)
		} else {
			e.now = remaining
		}
		edits = append(edits, e)
	}
	return edits
}

// AffectsData reports whether the edit can make any data of the limit stop applying.
func (e *Edit) AffectsData() bool {
	return e.Next == nil || len(changesOf(e.Old, e.Next)) > 0 || !e.KeepsAmounts() || e.AffectsAccounts()
}

// AffectsAccounts reports whether the edit can make the plans or blocks of a key stop applying.
func (e *Edit) AffectsAccounts() bool {
	for i, name := range e.was.names {
		at := e.now.find(name, e.was.parts[i])
		if at < 0 || !sameButForHash(e.was.parts[i], e.now.parts[at]) {
			return true
		}
	}
	return false
}

// HasLastingUsage reports whether the old limit counts usage for a day or longer.
func (e *Edit) HasLastingUsage() bool {
	if length := lengthOf(e.Old); length > 0 {
		return length >= 24*time.Hour
	}
	return e.Old.Window >= crdt.Day
}

// IsRisky reports whether the edit must not be made without knowing the data. That leaves out most
// edits of token buckets, which an operator may need during an outage.
func (e *Edit) IsRisky() bool {
	return e.AffectsAccounts() || e.AffectsData() && (e.HasLastingUsage() || kindOf(e.Old) == quota)
}

// KeepsAmounts reports whether the limit still counts in the same way and in the same unit. A
// quota's window may have changed nevertheless.
func (e *Edit) KeepsAmounts() bool {
	if !e.KeepsUnit() || kindOf(e.Old) != kindOf(e.Next) {
		return false
	}
	return e.Old.Sliding <= e.Next.Sliding || e.Next.Sliding == 0 && !e.HasLastingUsage()
}

// KeepsUnit reports whether the limit remains, and counts the same thing.
func (e *Edit) KeepsUnit() bool { return e.Next != nil && e.Old.Amount == e.Next.Amount }

// KeepsKey reports whether the requests that have used a bucket's key are certain to get it again.
func (e *Edit) KeepsKey(bucket string) bool {
	if e.Next == nil || len(e.was.parts) != len(e.now.parts) {
		return false
	}
	if slices.Equal(e.was.parts, e.now.parts) {
		return true
	}
	var room [key.MaxParts]string
	for i, value := range key.Split(len(e.was.parts), bucket, room[:0]) {
		if !keepsValue(e.was.parts[i], e.now.parts[i], value) {
			return false
		}
	}
	return true
}

// KeepsAccount reports whether the plan and the block of the customer name=value are certain to
// apply as before. The old limit must be keyed by name.
func (e *Edit) KeepsAccount(name, value string) (plan, block bool) {
	old := e.was.parts[e.was.index(name)]
	at := e.now.find(name, old)
	if at < 0 {
		return false, false
	}
	next := e.now.parts[at]
	plan = sameButForHash(old, next) || keepsValue(old, next, value)
	return plan, plan || sameButForPrefix(old, next) // blocks keep their addresses
}

// keepsValue reports whether all requests for which old has a value get the same one from next.
func keepsValue(old, next key.Part, value string) bool {
	lowered := old
	lowered.Lower = true
	switch {
	case old == next:
		return true
	case old.Source == key.IP && next.Source == key.IP:
		if strings.Contains(value, ":") {
			return old.Width == next.Width
		}
		return old.Width4 == next.Width4
	}
	return next == lowered && !old.Hash && value == strings.ToLower(value)
}

// sameButForHash reports whether two parts find the same accounts, which are stored by hash anyway.
func sameButForHash(a, b key.Part) bool {
	a.Hash = b.Hash
	return a == b
}

// Cause says in a few words why an edit affects data.
func (e *Edit) Cause() string {
	if e.Next == nil {
		return "it is removed or renamed"
	}
	var causes []string
	for _, change := range changesOf(e.Old, e.Next) {
		cause, _, _ := strings.Cut(change, ": ")
		causes = append(causes, cause)
	}
	if sameKeyValues(e.Old, e.Next) && e.AffectsAccounts() {
		causes = append(causes, "key changes from "+keyOf(e.Old)+" to "+keyOf(e.Next))
	}
	return cmp.Or(strings.Join(causes, " and "), "it is no longer a sliding window")
}
