package termfile

import (
	"bytes"
	"math"

	"github.com/openclaw/edge/node/internal/strict/codec"
)

// The file is a sequence of varints. Readers ignore what follows the last field.
//
//	file   format 1, head, more, stamp             term      number, writer, node
//	head   term, epoch, [voter…]                   epoch     term, changes
//	more   flags, id, [origin…], [unmerged…]       unmerged  epoch, [voter…], [origin…]
//
// The files of 4ab249f end after the head. Releases up to d343fc4 drop the stamp when they write
// the file.
const (
	fileFormat = 1
	stamp      = "log"
)

func appendTerm(w codec.Writer, t term) codec.Writer { return w.Uint(t.number, t.writer, t.node) }

func readTerm(r *codec.Reader) term { return term{r.UpTo(math.MaxInt64), r.Uint(), r.Uint()} }

func appendEpoch(w codec.Writer, e epoch) codec.Writer { return appendTerm(w, e.term).Uint(e.changes) }

func readEpoch(r *codec.Reader) epoch { return epoch{readTerm(r), r.Uint()} }

func appendList(w codec.Writer, ids []uint64) codec.Writer {
	return w.Uint(uint64(len(ids))).Uint(ids...)
}

func readVoters(r *codec.Reader) (ids []uint64) {
	for i := range r.Count() {
		id := r.Uint()
		if i > 0 && ids[i-1] >= id {
			r.Fail()
			break
		}
		ids = append(ids, id)
	}
	return ids
}

// readOrigins reads a list of origins. It fails unless the list is empty exactly when e is the zero
// epoch.
func readOrigins(r *codec.Reader, e epoch) (origins []uint64) {
	for range r.UpTo(maxOrigins) {
		origins = append(origins, r.Uint())
	}
	if (len(origins) == 0) != (e == epoch{}) {
		r.Fail()
	}
	return origins
}

func appendHead(w codec.Writer, c *content) codec.Writer {
	w = appendTerm(w, c.term)
	w = appendEpoch(w, c.epoch)
	return appendList(w, c.voters)
}

func readHead(r *codec.Reader) content {
	return content{term: readTerm(r), history: history{epoch: readEpoch(r), voters: readVoters(r)}}
}

func appendMore(w codec.Writer, c *content) codec.Writer {
	w = w.Flags(&c.used, &c.established, &c.enrolled).Uint(c.stoppedAs)
	w = appendList(w, c.origins).Uint(uint64(len(c.unmerged)))
	for _, h := range c.unmerged {
		w = appendEpoch(w, h.epoch)
		w = appendList(w, h.voters)
		w = appendList(w, h.origins)
	}
	return w
}

func readMore(r *codec.Reader, c *content) {
	if r.Len() == 0 {
		c.established, c.enrolled = true, true
		if c.exists() {
			c.origins, c.used = []uint64{unnamed}, true
		}
		return
	}
	r.Flags(&c.used, &c.established, &c.enrolled)
	c.stoppedAs = r.Uint()
	c.origins = readOrigins(r, c.epoch)
	for n := r.Count(); n > 0 && r.Err() == nil; n-- {
		h := history{epoch: readEpoch(r), voters: readVoters(r), used: true}
		h.origins = readOrigins(r, h.epoch)
		if !h.exists() {
			r.Fail()
		}
		c.unmerged = append(c.unmerged, h)
	}
}

func encode(c *content, stamped bool) []byte {
	w := appendHead(codec.Writer{fileFormat}, c)
	w = appendMore(w, c)
	if stamped {
		w = append(w, stamp...)
	}
	return w
}

func decode(b []byte) (c content, stamped bool, err error) {
	r := codec.NewReader(b)
	format := r.Uint()
	c = readHead(r)
	readMore(r, &c)
	if format != fileFormat || r.Err() != nil {
		return content{}, false, codec.ErrMalformed
	}
	return c, bytes.HasPrefix(r.Rest(), []byte(stamp)), nil
}
