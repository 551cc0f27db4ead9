package model_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/openclaw/edge/node/internal/frontend/envoy"
	"github.com/openclaw/edge/node/internal/tests/model"
)

// Every limit and group has an Envoy rule whose first entry is take=NAME. Every limit also has a
// charge rule, charge=NAME. Those with conditions have a third rule, describe=NAME, whose
// descriptors end with attributes.
const (
	envoyDomain   = "edge"
	envoyTake     = "take"
	envoyCharge   = "charge"
	envoyDescribe = "describe"
)

// envoyAttributes are the last entries of a describe rule. X-Region is left out, so that it is unknown.
var envoyAttributes = []string{"method", "host", "path", "x-tier"}

func isConditional(l model.Limit) bool {
	return l.When != nil || l.Unless != nil || l.IsBan() && l.CountWhen.Conditions != nil
}

// envoyCall is one descriptor, and the requests to the model that correspond to it.
type envoyCall struct {
	descriptor *commonv3.RateLimitDescriptor
	text       string
	take       model.Request
	charge     *model.Request // applied after the decision, whatever its outcome
}

func (g *generator) newEnvoyCall(c call) envoyCall {
	kind, hits, ownHits := envoyTake, g.amount(), g.percent(80)
	if g.percent(25) && c.limits[0].Name == c.Target {
		kind = envoyCharge
	}
	var attributes *model.Attributes
	a := g.attributes()
	if g.percent(70) && kind == envoyTake && slices.ContainsFunc(c.limits, isConditional) {
		kind, attributes = envoyDescribe, a
		delete(a.Headers, "X-Region")
		a.Cookies = nil
	}
	d := &commonv3.RateLimitDescriptor{Entries: []*commonv3.RateLimitDescriptor_Entry{{Key: kind, Value: c.Target}}}
	for _, name := range keyNames(c.limits) {
		d.Entries = append(d.Entries, &commonv3.RateLimitDescriptor_Entry{Key: name, Value: c.Keys[name]})
	}
	e := envoyCall{descriptor: d, text: fmt.Sprintf("%s=%s %s", kind, c.Target, strings.Join(pairs(c.Keys), " "))}
	if a := attributes; a != nil {
		for i, value := range []string{a.Method, a.Host, targetOf(a), a.Headers["X-Tier"]} {
			d.Entries = append(d.Entries, &commonv3.RateLimitDescriptor_Entry{Key: envoyAttributes[i], Value: value})
			e.text += " " + envoyAttributes[i] + "=" + value
		}
	}
	var size *model.Size
	if g.percent(40) { // add a rate limit override, which only limits that are sized by callers use
		requests, minutes := pick[int64](g, 0, 2, 4, 12, 30, 120), pick[int64](g, 1, 1, 2, 7, 15)
		d.Limit = &commonv3.RateLimitDescriptor_RateLimitOverride{RequestsPerUnit: uint32(requests), Unit: typev3.RateLimitUnit_MINUTE}
		if minutes > 1 {
			d.Limit.UnitMultiplier = wrapperspb.UInt32(uint32(minutes))
		}
		size = &model.Size{Capacity: requests, Rate: model.Per(requests, time.Duration(minutes)*time.Minute)}
		e.text += fmt.Sprintf(" override=%d/%dm", requests, minutes)
	}
	request := func(hits int64) model.Request {
		amounts := map[string]int64{model.Cost: hits}
		for _, name := range amountNames {
			amounts[name] = hits
		}
		return model.Request{Target: c.Target, Keys: c.Keys, Amounts: amounts, Size: size, ClampSize: true, Attributes: attributes}
	}
	if !ownHits {
		e.take = request(1)
		return e
	}
	d.HitsAddend, e.take = wrapperspb.UInt64(uint64(hits)), request(hits)
	e.text += fmt.Sprint(" hits=", hits)
	if kind == envoyCharge && hits > 0 {
		e.take, e.charge = request(0), new(request(hits))
		e.take.Report = true
	}
	return e
}

// envoy sends descriptors in one request, so they pass or fail together.
func (w *world) envoy(calls []envoyCall) {
	request := &ratelimitv3.RateLimitRequest{Domain: envoyDomain}
	var takes []model.Request
	var texts []string
	for _, c := range calls {
		request.Descriptors, takes, texts = append(request.Descriptors, c.descriptor), append(takes, c.take), append(texts, c.text)
	}
	w.logf("Envoy [%s]", strings.Join(texts, "] ["))
	served := w.watchEvictions(takes)
	reply := w.shouldRateLimit(request)
	served()
	h := http.Header{}
	for _, field := range reply.GetResponseHeadersToAdd() {
		h.Add(field.GetKey(), field.GetValue())
	}
	got := w.fromProxyHeaders(reply.GetOverallCode() == ratelimitv3.RateLimitResponse_OK, h)
	for _, c := range calls {
		if c.charge != nil {
			got.levels, got.warnings, got.retryAfter = nil, nil, 0 // they include the charge, and Envoy ignores them
		}
	}
	w.decide(got, takes...)
	for _, c := range calls {
		if c.charge != nil {
			w.model.Charge(*c.charge)
		}
	}
}

// shouldRateLimit passes the request and the response through the node's codec, as the gRPC server
// does.
func (w *world) shouldRateLimit(request *ratelimitv3.RateLimitRequest) *ratelimitv3.RateLimitResponse {
	data, err := proto.Marshal(request)
	w.check(err)
	received := new(ratelimitv3.RateLimitRequest)
	w.check(envoy.Codec().Unmarshal(mem.BufferSlice{mem.SliceBuffer(data)}, received))
	sent, err := w.node().Server().Envoy.ShouldRateLimit(context.Background(), received)
	w.check(err)
	buffers, err := envoy.Codec().Marshal(sent)
	w.check(err)
	reply := new(ratelimitv3.RateLimitResponse)
	w.check(proto.Unmarshal(buffers.Materialize(), reply))
	return reply
}
