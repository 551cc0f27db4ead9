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

// generators is a pool of random number generators. They are cryptographically strong, and several
// times faster than a system call for each ID.
var generators = sync.Pool{New: func() any {
	var seed [32]byte
	rand.Read(seed[:]) // never fails
	return mathrand.NewChaCha8(seed)
}}

// newID returns an unguessable ID with a valid checksum. now and deadline are in Unix seconds.
func (r *Reservations) newID(now, deadline int64) reservations.ID {
	var random [12]byte
	source := generators.Get().(*mathrand.ChaCha8)
	_, _ = source.Read(random[:]) // never fails
	generators.Put(source)
	random[0] &^= 8 // so that the ID's text never begins with '-', which a command line would read as an option
	id := reservations.NewID(random, now, deadline)
	r.checkID(&id, "")
	return id
}

// checkID writes the checksum into id, and reports whether id already had it. The checksum
// distinguishes a mistyped ID, or one from another cluster, from that of a reservation that has not
// arrived yet. It is not a secret. In the ID that a client gets for a group, the checksum also
// covers the group's name. Some IDs replace half of the checksum with a hash of the limit's name:
// see id_tag.go.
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

// clientID returns the text that a client gets for a reservation: ID for a single limit, and
// ID.GROUP for a group.
func (r *Reservations) clientID(id reservations.ID, group string) string {
	if group == "" {
		return idText(id)
	}
	r.checkID(&id, group)
	return idText(id) + "." + group
}

// checkedID caches the last valid ID that parseID has read, because an HTTP request parses its ID
// twice.
type checkedID struct {
	text []byte
	id   reservations.ID
}

// parseID parses the result of clientID. It returns an error if the ID is malformed, is not from
// this cluster, or is too old to be settled. Caller holds mu.
func (r *Reservations) parseID(client string, now int64) (id reservations.ID, err error) {
	c := &r.checked
	if client != "" && client == string(c.text) && !early(&c.id, now) && !c.id.Absent(now) {
		return c.id, nil
	}
	text, group, _ := strings.Cut(client, ".")
	id, ok := decodeID(text)
	if !ok {
		return id, api.Refuse("invalid reservation id %.64q; expected %d letters, digits, '-' or '_', as returned by POST /v1/reserve",
			api.Redact(text), base64.RawURLEncoding.EncodedLen(len(id)))
	}
	switch {
	case (group != "" || r.running(id) == nil) && !r.isIssued(id, group) || early(&id, now):
		return id, &api.Refusal{
			Status: http.StatusNotFound,
			Detail: "no such reservation: this cluster did not issue that id; send the complete id returned by POST /v1/reserve",
		}
	case id.Absent(now) && !r.keepsOverdue(id):
		return id, &api.Refusal{Status: http.StatusGone, Code: api.CodeReservationExpired,
			Detail: fmt.Sprintf("this reservation expired at %s and its estimate was refunded; "+
				"if it was not already settled, record the usage with POST /v1/charge/LIMIT/KEY, and use a longer ttl next time",
				time.Unix(id.Deadline(), 0).UTC().Format(time.RFC3339))}
	}
	r.checked = checkedID{append(r.checked.text[:0], client...), id}
	return id, nil
}

// isIssued reports whether an ID is from this cluster, or from one whose backup it has restored.
// Caller holds mu.
func (r *Reservations) isIssued(id reservations.ID, group string) bool {
	if r.checkID(new(id), group) {
		return true
	}
	if _, isTagged := r.tagIn(id); isTagged && group == "" {
		return true
	}
	// A restored reservation has the checksum of another cluster, so only its records show that it
	// is valid.
	if group == "" {
		return r.placeOf(id) != 0 && r.peek(id).Request == reservations.Reserve
	}
	for rec := r.partsOf(family(id[:])); rec != nil; rec = rec.sibling {
		if !rec.countsRequests() {
			return !r.checkID(new(rec.ID), "")
		}
	}
	return false
}

// running returns the open reservation with an ID, or nil. It is a shortcut that checks only the
// first record in r.byHash with the ID's prefix. Finding the record proves that the ID is valid,
// which saves computing the checksum. Caller holds mu.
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

// early reports whether an ID's deadline is further in the future than MaxTTL and clock skew can
// explain. Its record would be kept too long.
func early(id *reservations.ID, now int64) bool {
	return id.Deadline() > now+int64((MaxTTL+reservations.Kept)/time.Second)
}
