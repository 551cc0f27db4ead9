package httpapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"hash/maphash"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"unicode/utf8"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limiter"
)

var jsonType = []string{"application/json"} // shared, never written to: net/http clones headers

// reply answers 200 with v as JSON.
func reply(w http.ResponseWriter, v any) (status int, err error) {
	return writeJSON(w, http.StatusOK, v), nil
}

func writeJSON(w http.ResponseWriter, status int, v any) int {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err) // v is one of this module's types, which always marshal
	}
	w.Header()["Content-Type"] = jsonType
	w.WriteHeader(status)
	w.Write(append(b, '\n'))
	return status
}

// maxDetail is the maximum length of the detail in an error response, in bytes. Some details quote
// the request, so they can be long.
const maxDetail = 2000

// refuse writes the error response for err, which comes from the node or from reading the request,
// and returns its status.
func (s *API) refuse(w http.ResponseWriter, err error) int {
	p := api.Problem{Status: http.StatusInternalServerError, Code: api.CodeOther, Detail: err.Error()}
	var refusal *api.Refusal
	var large *http.MaxBytesError
	switch {
	case errors.As(err, &refusal):
		p.Status, p.Reason = refusal.Status, refusal.Reason
		p.Code = cmp.Or(refusal.Code, api.CodeOther)
		if refusal.Again {
			w.Header().Set("Retry-After", "1")
		}
	case errors.Is(err, limiter.ErrUnknownLimit):
		p.Status = http.StatusNotFound
		p.Code = api.CodeUnknownLimit
	case errors.As(err, &large):
		p.Status = http.StatusRequestEntityTooLarge
		p.Detail = "the request body is larger than 1 MiB; split it into smaller requests"
	default:
		s.Logger.Error("http: request failed", "err", err)
		p.Detail = "internal error; see the node's log for details"
	}
	if len(p.Detail) > maxDetail {
		p.Detail = strings.ToValidUTF8(p.Detail[:maxDetail], "") + "…"
	}
	p.Write(w)
	return p.Status
}

// readJSON decodes a body that consists of one JSON object into v, and rejects unknown fields. help
// is added to error messages, and shows a valid body.
func readJSON(body []byte, v any, help string) error {
	if !utf8.Valid(body) {
		return api.Refuse("the JSON body is not valid UTF-8")
	}
	if jsonv2.Unmarshal(body, v, onePass) == nil {
		return nil
	}
	dec := json.NewDecoder(bytes.NewReader(body)) // for its error messages
	dec.DisallowUnknownFields()
	if err := dec.Decode(v); err != nil {
		if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && wrong.Field == "" && wrong.Value == "array" {
			return api.Refuse("found a JSON array instead of an object; %s", help)
		}
		return unreadable(err, "invalid JSON (%v); "+help)
	}
	if _, err := dec.Token(); err != io.EOF {
		return api.Refuse("unexpected data after the JSON object; %s", help)
	}
	return nil
}

// onePass accepts what a json.Decoder with DisallowUnknownFields does. That allocates its buffers
// anew, and scans a body three times.
var onePass = jsonv2.JoinOptions(json.DefaultOptionsV1(), jsonv2.RejectUnknownMembers(true), json.ReportErrorsWithLegacySemantics(false))

// maxBody is the maximum size of a request body, in bytes.
const maxBody = 1 << 20

// smallBody is the size in bytes from which a body counts as large. At most eight large bodies per
// client are read at a time, and the others wait. Otherwise a client with a thousand connections
// could exhaust the memory. A slow upload is cut off after callTimeout.
const smallBody = 64 << 10

// largeBodies holds the semaphores that limit concurrent reads of large bodies. A hash of the
// client's address selects one, so clients share a semaphore only by chance.
var largeBodies = func() (semaphores [64]chan struct{}) {
	for i := range semaphores {
		semaphores[i] = make(chan struct{}, 8)
	}
	return semaphores
}()

var semaphoreSeed = maphash.MakeSeed()

func semaphoreOf(r *http.Request) chan struct{} {
	peer, _ := netip.ParseAddrPort(r.RemoteAddr)
	client := api.AppendNet(nil, peer.Addr().Unmap().WithZone(""), api.Subscriber)
	return largeBodies[maphash.Bytes(semaphoreSeed, client)%uint64(len(largeBodies))]
}

// trustedLength is the largest Content-Length for which memory is allocated before the body arrives.
const trustedLength = 4 << 10

func readBody(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	if r.ContentLength > maxBody {
		return nil, &http.MaxBytesError{Limit: maxBody}
	}
	if 0 < r.ContentLength && r.ContentLength <= trustedLength { // ReadAll would allocate more
		return fillBody(r, make([]byte, r.ContentLength))
	}
	in := http.MaxBytesReader(w, r.Body, maxBody)
	body, err := io.ReadAll(io.LimitReader(in, smallBody))
	if err == nil && len(body) == smallBody {
		semaphore := semaphoreOf(r)
		semaphore <- struct{}{}
		defer func() { <-semaphore }()
		var rest []byte
		rest, err = io.ReadAll(in)
		body = append(body, rest...)
	}
	return body, unreadable(err, "incomplete request body: %v")
}

// received is a request's body, or why it could not be read.
type received struct {
	contentType string
	data        []byte
	err         error
}

// receive reads the body, if there is one. Handlers call it before they look up limits, because the
// config may be reloaded while they wait for the client. The body is stored in the buffer room if
// it fits.
func receive(w http.ResponseWriter, r *http.Request, room []byte) (body received) {
	if r.ContentLength != 0 {
		if types := r.Header["Content-Type"]; len(types) > 0 {
			body.contentType = types[0]
		}
		if 0 < r.ContentLength && r.ContentLength <= int64(len(room)) {
			body.data, body.err = fillBody(r, room[:r.ContentLength])
		} else {
			body.data, body.err = readBody(w, r)
		}
		body.data = bytes.TrimPrefix(body.data, []byte("\ufeff")) // the byte order mark of a saved file
	}
	return body
}

func fillBody(r *http.Request, body []byte) ([]byte, error) {
	n, err := io.ReadFull(r.Body, body)
	return body[:n], unreadable(err, "incomplete request body: %v")
}
