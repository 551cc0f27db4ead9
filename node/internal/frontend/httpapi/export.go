package httpapi

import (
	"crypto/rand"
	"encoding/gob"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limiter"
)

// usagePageSize is how many buckets one page of an export covers.
const usagePageSize = 10_000

// processID is a part of each export cursor, because a cursor is an index into the bucket table of
// one process.
var processID = rand.Text()[:8]

// exportUsage handles GET /-/usage?limit=monthly&window=previous&from=CURSOR. It lists the keys
// that have usage, top-ups or a lockout.
func (s *API) exportUsage(w http.ResponseWriter, r *http.Request, _ string) (int, error) {
	p, err := readQueryArgs(r)
	if err == nil {
		err = p.Only("parameter", []string{"limit", "window", "from"})
	}
	if err == nil {
		err = s.requireCaughtUp()
	}
	if err != nil {
		return 0, err
	}
	l, listed, err := s.exportedLimit(p.Value("limit"), p.Value("window"))
	if err != nil {
		return 0, err
	}
	// Pages from two nodes or two windows would miss some customers and repeat others.
	scope := fmt.Sprintf("%s.%s.%d.%d.", s.Node, processID, listed.Series, listed.First)
	from, err := readCursor(p.Value("from"), scope)
	if err != nil {
		return 0, err
	}
	if from == 0 {
		s.recordExport(r, l.Name, "data", "usage", "previous_window", listed != l)
	}
	keys, next := s.Limiter.BucketKeys(listed, from, usagePageSize)
	if next == 0 {
		keys = append(keys, s.decisions.KeysWithoutBucket(listed)...)
	}
	rows := func(yield func(api.Used) bool) {
		for _, key := range keys {
			k := s.stateOf(l, key, listed != l)
			isListed := k.Bucket.Used > 0 || k.Bucket.ToppedUp > 0 || k.Bucket.LockedFor > 0 && listed == l
			if isListed && !yield(k.Row()) {
				return
			}
		}
	}
	page := api.UsagePage{Keys: append([]string{}, l.Keys...)}
	var stream *gob.Encoder
	w.Header().Add("Vary", "Accept")
	if strings.HasPrefix(r.Header.Get("Accept"), gobType) {
		w.Header().Set("Content-Type", gobType)
		stream = gob.NewEncoder(w)
		encodeRows(stream, rows)
	} else {
		page.Usage = slices.AppendSeq(make([]api.Used, 0, len(keys)), rows)
	}
	if (l.Strict || l.Then != "") && s.Cluster != nil {
		page.StrictUnavailable = s.Cluster().StrictUnavailable
	}
	if next != 0 {
		page.Next = scope + strconv.FormatUint(uint64(next), 10)
	}
	if stream == nil {
		return reply(w, page)
	}
	_ = stream.Encode(page) // it fails only if the client has gone
	return http.StatusOK, nil
}

// gobType is the media type that the command line prefers for the pages of an export. With JSON,
// encoding and decoding take more CPU than all the rest of the export. The response is a gob stream:
//
//	[]api.Used ...   the rows, in batches that are not empty
//	[]api.Used       an empty batch
//	api.UsagePage    without rows
//
// Small batches reuse their buffers. Garbage is costly on a large node, which collects it early.
const gobType = "application/x-gob"

// encodeRows writes the batches of a page. They decode to the same rows as the page's JSON.
func encodeRows(stream *gob.Encoder, rows iter.Seq[api.Used]) {
	batch := make([]api.Used, 0, 128)
	flush := func() {
		_ = stream.Encode(batch) // it fails only if the client has gone
		batch = batch[:0]
	}
	for u := range rows {
		batch = append(batch, u)
		if len(batch) == cap(batch) {
			flush()
		}
	}
	if len(batch) > 0 {
		flush()
	}
	flush()
}

// exportedLimit returns the named limit, l. Its second result is the limit that holds the buckets
// of the requested window: l itself or l.Previous().
func (s *API) exportedLimit(name, window string) (l, listed *limiter.Limit, err error) {
	set := s.Limiter.InForce()
	switch l = set.Find(name); {
	case name == "":
		return nil, nil, api.Refuse("the limit parameter is required, as in /-/usage?limit=monthly")
	case l == nil && set.Named(name) != nil:
		return nil, nil, api.Refuse("%q is a group; specify one of its limits, such as %q", name, set.Named(name)[0].Name)
	case l == nil:
		return nil, nil, &api.Refusal{Status: http.StatusNotFound, Code: api.CodeUnknownLimit, Detail: fmt.Sprintf("unknown limit %.64q", api.Redact(name))}
	case window == "" || window == "current":
		return l, l, nil
	case window != "previous":
		return nil, nil, api.Refuse("window must be current or previous")
	case l.Previous() == nil:
		return nil, nil, api.Refuse("%q does not keep its previous window; only quotas with a window between a day and a year do", name)
	}
	return l, l.Previous(), nil
}

// lacksKeys reports whether a query asks for a quota's window that has lost keys for lack of room.
func (s *API) lacksKeys(query url.Values) bool {
	_, listed, err := s.exportedLimit(query.Get("limit"), query.Get("window"))
	return err == nil && limiter.LacksKeys(s.Limiter, listed)
}

func readCursor(cursor, scope string) (position uint32, err error) {
	if cursor == "" {
		return 0, nil
	}
	rest, inScope := strings.CutPrefix(cursor, scope)
	n, err := strconv.ParseUint(rest, 10, 32)
	if !inScope || err != nil {
		return 0, &api.Refusal{Status: http.StatusConflict,
			Detail: "from: the cursor belongs to another node, an earlier run of this node, or another window; restart the export and request all pages from the same node"}
	}
	return uint32(n), nil
}
