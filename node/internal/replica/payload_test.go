package replica

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/refill"
)

// letters is a collection with one item for each letter of text. It accepts only those letters when
// merging.
type letters struct {
	Collection
	text string
	got  []string
}

func (c *letters) Pack(dst []byte, ids []uint32, _ int) ([]byte, int) {
	return append(dst, strings.Repeat(c.text, len(ids))...), len(ids)
}

func (c *letters) Join(batch []byte, learnt func(id uint32)) error {
	if strings.Trim(string(batch), c.text) != "" {
		return errors.New("another form of " + c.text)
	}
	c.got = append(c.got, string(batch))
	learnt(1)
	return nil
}

func (c *letters) Sums(_ crdt.Readings, each func(id uint32, name, state uint64)) {
	each(1, 0, uint64(c.text[0]))
}

type nobody struct{ sync.Mutex }

func (*nobody) Hold(bool) {}

// of returns a replica with one kind for each text. The kinds with upper-case texts require the
// next gossip version.
func of(texts ...string) *Replica {
	cfg := Config{Together: &nobody{}, Refill: refill.New(refill.Config{})}
	for _, text := range texts {
		k := Kind{Collection: &letters{text: text}}
		if text == strings.ToUpper(text) {
			k.Since = gossip.Version + 1
		}
		cfg.Kinds = append(cfg.Kinds, k)
	}
	return New(cfg)
}

func (r *Replica) got(kind int) []string { return r.Kinds[kind].Collection.(*letters).got }

// A later version has an additional kind of collection. A node of the current version is not sent
// that kind, and the hashes that the two nodes compare still agree. If the node received the kind
// anyway, it would skip it and read the rest of the payload.
func TestALaterVersionHasOneKindMore(t *testing.T) {
	later, now := of("a", "B", "c"), of("a")
	ids := []uint32{1, 2, 1<<defaultBits | 1, 2<<defaultBits | 1}
	payload, covered := later.Pack(nil, ids, 1000, gossip.Version)
	if covered != len(ids) || strings.Contains(string(payload), "B") || !later.Beyond(gossip.Version) || now.Beyond(0) {
		t.Errorf("%q covers %d of %d items", payload, covered, len(ids))
	}
	if ours, theirs := audited(t, now, gossip.Version), audited(t, of("a", "B"), gossip.Version); !slices.Equal(ours, theirs) {
		t.Errorf("the audit finds differences: %v, %v", ours, theirs)
	}
	whole, _ := later.Pack(nil, []uint32{3<<defaultBits - 1<<defaultBits | 1, 1}, 1000, gossip.Version+1)
	if learnt, err := now.Unpack(whole, nil); err != nil || len(learnt) != 1 || len(now.got(0)) != 1 {
		t.Errorf("%q taught %v, %v", whole, learnt, err)
	}
}

// An undecodable batch does not affect the other batches in the payload.
func TestABadBatchSpoilsOnlyItself(t *testing.T) {
	payload, _ := of("x", "b").Pack(nil, []uint32{1, 1<<defaultBits | 1}, 1000, gossip.Version)
	r := of("a", "b")
	if _, err := r.Unpack(payload, nil); err == nil || len(r.got(1)) != 1 {
		t.Errorf("%v, and behind it came %v", err, r.got(1))
	}
}

func TestPackCoversMoreItemsThanOneRun(t *testing.T) {
	r, ids := of("a"), make([]uint32, 3*longestRun(1000))
	payload, covered := r.Pack(nil, ids, 1000, gossip.Version)
	if _, err := r.Unpack(payload, nil); err != nil || covered != len(ids) || len(strings.Join(r.got(0), "")) != len(ids) {
		t.Errorf("%d bytes cover %d of %d items (%v)", len(payload), covered, len(ids), err)
	}
}

// audited returns the hashes of the items that are compared with a peer of a version.
func audited(t *testing.T, r *Replica, version int) (states []uint64) {
	t.Helper()
	if err := r.AuditItems(r.AuditPoint(nil), version, func(_ uint32, _, state uint64) { states = append(states, state) }); err != nil {
		t.Fatal(err)
	}
	return states
}
