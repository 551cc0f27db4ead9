package reserve

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	mathrand "math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/api"
)

// generators are cryptographically strong, and several times faster than asking the kernel for each ID.
var generators = sync.Pool{New: func() any {
	var seed [32]byte
	rand.Read(seed[:]) // never fails
	return mathrand.NewChaCha8(seed)
}}

// newID is one that nobody guesses.
func (r *Reservations) newID(now, deadline int64) reservations.ID {
	var random [12]byte
	source := generators.Get().(*mathrand.ChaCha8)
	_, _ = source.Read(random[:]) // never fails
	generators.Put(source)
	random[0] &^= 8 // no '-' begins the text: a command line would take it for an option
	id := reservations.NewID(random, now, deadline)
	r.checkID(&id, "")
	return id
}

// checkID fills in the check, and tells whether it was right. It tells a slip from a
// reservation that has not come here yet, and one cluster's from another's; a secret it is not. What a client gets of a group's is
// checked together with the group's name.
func (r *Reservations) checkID(id *reservations.ID, group string) bool {
	var room [128]byte
	sum := sha256.Sum256(append(append(append(room[:0], id[:20]...), r.Cluster...), group...))
	right := [4]byte(sum[:4]) == [4]byte(id[20:])
	copy(id[20:], sum[:4])
	return right
}

// idLength is the length of an ID as text.
const idLength = 32

func idText(id reservations.ID) string {
	var text [idLength]byte
	base64.RawURLEncoding.Encode(text[:], id[:])
	return string(text[:])
}

// decodeID reverses idText.
func decodeID(text string) (id reservations.ID, ok bool) {
	b, err := base64.RawURLEncoding.AppendDecode(id[:0], []byte(text))
	if err != nil || len(b) != len(id) {
		return id, false
	}
	return reservations.ID(b), true
}

// clientID is what a client gets: ID, or ID.chat of a group.
func (r *Reservations) clientID(id reservations.ID, group string) string {
	if group == "" {
		return idText(id)
	}
	r.checkID(&id, group)
	return idText(id) + "." + group
}

// checkedID is the last valid ID that parseID has read. A request over HTTP has it read twice.
type checkedID struct {
	text []byte
	id   reservations.ID
}

// parseID reads what a client got, if that may still be settled. Caller holds mu.
func (r *Reservations) parseID(client string, now int64) (id reservations.ID, err error) {
	if c := &r.checked; client != "" && client == string(c.text) && !early(&c.id, now) && !c.id.Absent(now) {
		return c.id, nil
	}
	text, group, _ := strings.Cut(client, ".")
	id, ok := decodeID(text)
	if !ok {
		return id, api.Refuse("invalid reservation id %.64q; expected %d letters, digits, '-' or '_', as returned by POST /v1/reserve", api.Redact(text), base64.RawURLEncoding.EncodedLen(len(id)))
	}
	switch {
	case (group != "" || r.running(id) == nil) && !r.isIssued(id, group) || early(&id, now):
		return id, &api.Refusal{Status: http.StatusNotFound, Detail: "no such reservation: this cluster did not issue that id; send the complete id returned by POST /v1/reserve"}
	case id.Absent(now) && !r.keepsOverdue(id):
		return id, &api.Refusal{Status: http.StatusGone, Detail: fmt.Sprintf("this reservation expired at %s and its estimate was refunded; if it was not already settled, record the usage with POST /v1/charge/LIMIT/KEY, and use a longer ttl next time",
			time.Unix(id.Deadline(), 0).UTC().Format(time.RFC3339))}
	}
	r.checked = checkedID{append(r.checked.text[:0], client...), id}
	return id, nil
}

// isIssued reports whether an ID is from this cluster, or from one whose backup it has restored. Caller holds mu.
func (r *Reservations) isIssued(id reservations.ID, group string) bool {
	if r.checkID(new(id), group) {
		return true
	} else if group == "" {
		return r.placeOf(id) != 0 && r.peek(id).Request == reservations.Reserve
	}
	for rec := r.partsOf(family(id[:])); rec != nil; rec = rec.sibling {
		if !rec.countsRequests() {
			return !r.checkID(new(rec.ID), "")
		}
	}
	return false
}

// running returns the open reservation with an ID, if that is quick to find, or nil. Such an ID needs no check. Caller holds mu.
func (r *Reservations) running(id reservations.ID) *reservation {
	rec := r.byHash[prefixOf(&id)]
	if rec == nil || rec.ID != id || rec.state != reservationOpen {
		return nil
	}
	if _, settled := rec.Used(); settled {
		return nil
	}
	return rec
}

// early tells whether an ID ends later than any clock would have it: it would be kept too long.
func early(id *reservations.ID, now int64) bool {
	return id.Deadline() > now+int64((MaxTTL+reservations.Kept)/time.Second)
}
