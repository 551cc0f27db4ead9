package httpapi

import (
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"math"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/go-faster/jx"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/caller"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/lifecycle/startup"
	"github.com/openclaw/edge/node/internal/rating"
	"github.com/openclaw/edge/node/internal/request/forwarded"
	"github.com/openclaw/edge/node/internal/request/key"
	"github.com/openclaw/edge/node/internal/request/netset"
)

const ballotHelp = `expected {"vote":1,"rater":"alice"}, where vote is 1, -1, or 0 to withdraw, and rater is omitted for an anonymous vote`

var voteTimeHeader = http.CanonicalHeaderKey(api.HeaderVoteTime)

// vote holds the working memory of one vote, and is its rating.Sender.
type vote struct {
	rating.Call
	api *API
	w   http.ResponseWriter
	r   *http.Request

	visitor caller.Request // the request that the vote is about, if isBound
	isBound bool
	counted netip.Addr // the address that pays, if one does

	body    [256]byte // storage for a small body
	decoder jx.Decoder
	fields  ballotBody
}

type ballotBody struct {
	Vote  int               `json:"vote"`
	Rater string            `json:"rater"`
	Keys  map[string]string `json:"keys"`
}

// read fills a ballot from a body, and reports whether that is well formed.
func (b *ballotBody) read(in *jx.Decoder, body []byte) bool {
	in.ResetBytes(body)
	return eachMember(in, b.set) == nil && isAtEnd(in, body)
}

func (b *ballotBody) set(name string, raw jsontext.Value) (err error) {
	isVote, isRater := strings.EqualFold(name, "vote"), strings.EqualFold(name, "rater")
	switch {
	case isRater && raw.Kind() == 'n':
	case isVote && raw.Kind() == 'n':
		b.Vote = noVote
	case isVote:
		b.Vote, err = strconv.Atoi(string(raw))
	case isRater && raw.Kind() == '"':
		b.Rater, err = readWord(raw)
	case strings.EqualFold(name, "keys"):
		err = json.Unmarshal(raw, &b.Keys)
	default:
		err = errors.ErrUnsupported
	}
	return err
}

// noVote stays in ballotBody.Vote if the field is missing or null.
const noVote = math.MinInt

var votes = sync.Pool{New: func() any { return new(vote) }}

// rate is POST /v1/ratings/{subject}: 200 with the rating as it is now, and whether this request
// changed it; or 429 with the body of a take, if a bucket is empty.
func (s *API) rate(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	v := votes.Get().(*vote)
	defer votes.Put(v)
	v.api, v.Sender = s, v
	v.w, v.r = w, r
	v.isBound, v.counted = false, netip.Addr{}
	if err := v.readBallot(rest); err != nil {
		return 0, err
	}
	if err := s.checkTimeout(w, r, &decision.Request{Name: s.Ratings.RatingsLimit()}); err != nil {
		return 0, err
	}
	out, err := s.Ratings.Cast(&v.Call)
	if !out.UsableTime.IsZero() {
		w.Header()[api.HeaderVoteTime] = []string{strconv.FormatInt(out.UsableTime.UnixMicro(), 10)}
	}
	if err != nil {
		return 0, err
	}
	if v.counted.IsValid() {
		s.proxies.Note(s.Logger, forwarded.ChainOf(r, v.counted), !v.Result.Allowed)
	}
	if !v.Result.Allowed {
		return s.writeTake(w, nil, &v.Result), nil
	}
	writeHead(w, &v.Result, s.headerOptions(), jsonField)
	writeBody(w, func(b []byte) []byte {
		b = appendRating(append(b, '{'), out.Rating)
		b = strconv.AppendInt(append(b, `,"vote":`...), int64(out.Vote), 10)
		return append(strconv.AppendBool(append(b, `,"changed":`...), out.Changed), '}')
	})
	return http.StatusOK, nil
}

func (v *vote) readBallot(rest string) error {
	subject, err := subjectPath(v.r, rest)
	if err != nil {
		return err
	}
	if v.r.URL.RawQuery != "" {
		return api.Refuse("send the vote in the body, and no query; %s", ballotHelp)
	}
	body := receive(v.w, v.r, v.body[:])
	if body.err != nil {
		return body.err
	}
	v.fields = ballotBody{Vote: noVote}
	if !v.fields.read(&v.decoder, body.data) {
		return cmp.Or[error](readJSON(body.data, new(ballotBody), ballotHelp), api.Refuse("the vote is missing; %s", ballotHelp))
	}
	if v.fields.Vote == noVote {
		return api.Refuse("the vote is missing; %s", ballotHelp)
	}
	v.Ballot = rating.Ballot{Subject: subject, Vote: v.fields.Vote, Rater: v.fields.Rater, Keys: v.fields.Keys}
	if v.Rater == "" {
		v.Once = strings.TrimSpace(v.r.Header.Get("Idempotency-Key"))
		v.counted, _ = v.address()
		v.Payer = payerAt(v.counted)
	}
	v.Time, err = voteTime(v.r)
	return err
}

// voteTime returns the zero time if the caller has sent none.
func voteTime(r *http.Request) (time.Time, error) {
	values := r.Header[voteTimeHeader]
	if values == nil {
		return time.Time{}, nil
	}
	micros, err := strconv.ParseUint(strings.Join(values, ","), 10, 63)
	if err != nil {
		return time.Time{}, api.Refuse("invalid %s; send it once, in whole microseconds of Unix time, such as %d", api.HeaderVoteTime, time.Now().UnixMicro())
	}
	return time.UnixMicro(int64(micros)), nil
}

// HasGone implements rating.Sender. The context shows a canceled stream of HTTP/2.
func (v *vote) HasGone() bool {
	if fast, ok := v.w.(interface{ IsOpen() bool }); ok && fast.IsOpen() {
		return false
	}
	return v.r.Context().Err() != nil || startup.HasClosed(connOf(v.w, v.r))
}

// KeyPart implements rating.Sender. It reads the request as /v1/check does.
func (v *vote) KeyPart(p *key.Part) (string, error) {
	if p.Source == key.IP {
		address, isVisitor := v.address()
		if !isVisitor {
			return "", nil
		}
		v.counted = address
		return address.String(), nil
	}
	if !v.isBound {
		v.visitor = caller.Forwarded(v.r)
		if v.credential() != "none" { // it is the backend's, and must not become a key
			v.visitor = caller.ForwardedWithToken(v.r)
		}
		caller.Subject(&v.visitor, nil, v.api.Tokens)
		v.isBound = true
	}
	return caller.Optional(p, &v.visitor)
}

func (v *vote) address() (_ netip.Addr, isVisitor bool) {
	credential := v.credential()
	return voterAddress(v.r, v.api.trusted, credential == "api" || credential == "operator")
}

func (v *vote) credential() string {
	authorization := authorizationOf(v.r)
	if authorization == "" {
		return "none"
	}
	return v.api.Gate.Credential(authorization)
}

// voterAddress returns the client's address as /v1/check finds it. isVisitor is false if that seems
// to be a backend which has not named its visitor: all of its raters would share one bucket.
func voterAddress(r *http.Request, trusted netset.Set, hasToken bool) (_ netip.Addr, isVisitor bool) {
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return netip.Addr{}, false
	}
	peer, hops := caller.Plain(from.Addr()), r.Header["X-Forwarded-For"]
	isProxy := func(a netip.Addr) bool { return hasToken && a == peer || trusted.Contains(a) }
	client := forwarded.Walk(peer, hops, isProxy)
	isBackend := isProxy(client) || hops == nil && forwarded.IsPrivate(client)
	return client, !isBackend
}

// payerAt returns the key that an anonymous vote is charged to.
func payerAt(address netip.Addr) string {
	if !address.IsValid() {
		return "unknown"
	}
	var room [forwarded.MaxHop]byte
	return string(api.AppendNet(room[:0], address, api.Subscriber))
}
