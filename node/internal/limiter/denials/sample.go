package denials

import (
	"strings"
	"sync"
	"sync/atomic"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit/match"
	"github.com/openclaw/edge/node/internal/request/key"
)

const (
	maxField      = 128 // bytes
	sampleEveryMS = 1000
)

// Request is the HTTP request that was denied. The zero value stands for a caller that has not
// described it.
type Request struct {
	attributes match.Attributes
	client     Client
}

// RequestOf returns the request with these attributes. Both arguments may be nil.
func RequestOf(attributes match.Attributes, client Client) Request {
	return Request{attributes, client}
}

// Client supplies the address of a request's client.
type Client interface {
	// ClientAddress returns the address, or "" if it is unknown. The string only has to stay valid
	// during the request.
	ClientAddress() string
}

// sample holds a recent denied request, as an example for its row.
type sample struct {
	takenMS atomic.Int64

	mu     sync.Mutex // guards fields
	fields *fields    // nil: there is no sample
}

type fields struct{ method, host, path, ip field }

type field struct {
	text [maxField]byte
	n    uint8
}

func (f *field) set(text string) { f.n = uint8(copy(f.text[:], text)) }

// String returns the text, without any partial character that truncation has left at its end.
func (f *field) String() string { return strings.ToValidUTF8(string(f.text[:f.n]), "") }

// refresh replaces the sample with r, at most once a second.
func (s *sample) refresh(r Request, nowMS int64) {
	before := s.takenMS.Load()
	if nowMS-before < sampleEveryMS || !s.takenMS.CompareAndSwap(before, nowMS) {
		return
	}
	f := fieldsOf(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fields == nil {
		s.fields = new(fields)
	}
	*s.fields = f
}

func fieldsOf(r Request) fields {
	var f fields
	f.method.set(r.attributes.Method())
	f.host.set(r.attributes.Host())
	f.path.set(pathOf(r.attributes.Target()))
	if r.client != nil {
		f.ip.set(r.client.ClientAddress())
	}
	return f
}

// pathOf removes the parts of a request target that can hold credentials: the query, parameters,
// and the authority of an absolute URL.
func pathOf(target string) string {
	if end := strings.IndexAny(target, "?#;"); end >= 0 {
		target = target[:end]
	}
	_, rest, isAbsolute := strings.Cut(target, "://")
	if !isAbsolute || strings.HasPrefix(target, "/") {
		return target
	}
	if start := strings.IndexByte(rest, '/'); start >= 0 {
		return rest[start:]
	}
	return "/"
}

func (s *sample) read() *api.DeniedRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fields.read()
}

func (f *fields) read() *api.DeniedRequest {
	if f == nil || *f == (fields{}) {
		return nil
	}
	return &api.DeniedRequest{Method: f.method.String(), Host: f.host.String(), Path: redactPath(f.path.String()), IP: f.ip.String()}
}

// redactPath shortens the path segments that look like secret keys. A long segment is kept if it
// has neither a digit nor the prefix sk- or sk_.
func redactPath(path string) string {
	segments := strings.Split(path, "/")
	for i, segment := range segments {
		hasKeyPrefix := strings.HasPrefix(segment, "sk-") || strings.HasPrefix(segment, "sk_")
		if short := key.Redact(segment); len(short) < len(segment) && (hasKeyPrefix || strings.ContainsAny(segment, "0123456789")) {
			segments[i] = short
		}
	}
	return strings.Join(segments, "/")
}
