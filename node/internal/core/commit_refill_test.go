package core

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/limiter"
)

func TestRefillOfManyCustomersIsSplitIntoCalls(t *testing.T) {
	var want, got []limiter.Customer
	for i := range 100_000 {
		want = append(want, limiter.Customer{Key: "org", Value: fmt.Sprint("customer\xff", i)})
	}
	for _, request := range encodeRefill(want) {
		customers, ok := decodeRefill(request)
		if !ok || len(request) > gossip.MaxCall {
			t.Fatalf("a request has %d bytes, and is valid: %t", len(request), ok)
		}
		got = append(got, customers...)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the requests have %d customers that differ from the %d", len(got), len(want))
	}
}

func FuzzRefill(f *testing.F) {
	const golden = "\x00\x03org\x00\x04acme"
	if got := encodeRefill([]limiter.Customer{{Key: "org", Value: "acme"}})[0]; string(got) != golden {
		f.Fatalf("the request is %q, want %q", got, golden)
	}
	for length := range len(golden) + 1 {
		f.Add([]byte(golden[:length]))
	}
	f.Fuzz(func(t *testing.T, request []byte) {
		customers, ok := decodeRefill(request)
		if again := slices.Concat(encodeRefill(customers)...); ok && !bytes.Equal(again, request) {
			t.Errorf("%q is encoded as %q", request, again)
		}
	})
}

func FuzzDecodeRefill(f *testing.F) {
	f.Add(encodeRefill([]limiter.Customer{{Key: "org", Value: "acme"}, {Key: "ip"}})[0])
	f.Add([]byte{0, 1, 'k', 0, 9, 'v'})
	f.Fuzz(func(t *testing.T, request []byte) {
		customers, ok := decodeRefill(request)
		if again := slices.Concat(encodeRefill(customers)...); ok && !slices.Equal(again, request) {
			t.Errorf("%q decodes to %v, which encodes to %q", request, customers, again)
		}
	})
}
