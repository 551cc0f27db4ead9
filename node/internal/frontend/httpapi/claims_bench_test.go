package httpapi_test

import (
	"crypto/rand"
	"crypto/rsa"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/internal/tests/issuer"
)

// BenchmarkCheckWithToken reports the cost of a check with an RS256 token, divided by that of a
// check with a header key of the same length: for a known token, for a flood of forged ones from
// one address, and for one from a new address each time. The method is that of
// BenchmarkCheckWithSkippedLimits.
//
//	go test -run - -bench CheckWithToken -benchtime 5s -cpu 1 ./node/internal/frontend/httpapi
func BenchmarkCheckWithToken(b *testing.B) {
	const rounds = 5
	key, stranger := newRSAKey(b), newRSAKey(b)
	file := filepath.Join(b.TempDir(), "keys.json")
	fixture.WriteFile(b, file, string(issuer.KeySet(key)))
	const roomy = "capacity: 1000000000000, refill_rate: 1000000"
	address := harness.StartNode(b, fixture.WithFile(b, fixture.Config(b), `
jwt: {jwks_file: `+file+`}
limits:
  - {name: header, key: {header: X-Key, hash: false}, `+roomy+`}
  - {name: claim, key: {claim: sub}, when: {claim: sub}, `+roomy+`}
`)).HTTPAddr

	claims := issuer.Claims{"sub": "ann", "scope": strings.Repeat("read:orders ", 15)}
	known, forged := "Authorization: Bearer "+key.Sign(b, claims), "Authorization: Bearer "+stranger.Sign(b, claims)
	turns := []struct{ name, address, limit, header string }{
		{"client", trivialServer(b), "claim", known},
		{"header", address, "header", "X-Key: " + strings.Repeat("k", len(known)-len("X-Key: "))},
		{"known", address, "claim", known},
		{"forged", address, "claim", forged},
		{"forged-apart", address, "claim", forged},
	}
	spent := make([][]float64, len(turns))
	var conns [][]net.Conn
	for _, turn := range turns {
		conns = append(conns, dial(b, turn.address))
	}
	for i := 0; b.Loop(); i++ {
		for j := range turns {
			k := (i + j) % len(turns)
			client := "203.0.113.7"
			if turns[k].name == "forged-apart" {
				client = fmt.Sprintf("10.0.%d.%d", i/256%256, i%256)
			}
			request := fmt.Sprintf("GET /v1/check/%s HTTP/1.1\r\nHost: bench\r\nX-Forwarded-For: %s\r\n%s\r\n\r\n", turns[k].limit, client, turns[k].header)
			began := time.Now()
			ask(b, conns[k], request, rounds)
			spent[k] = append(spent[k], float64(time.Since(began))/float64(rounds*len(conns[k])))
		}
	}
	median := func(k int) float64 {
		slices.Sort(spent[k])
		return spent[k][len(spent[k])/2]
	}
	header := median(1) - median(0)/2
	for k := 2; k < len(turns); k++ {
		b.ReportMetric((median(k)-median(0)/2)/header, turns[k].name+"/header")
	}
	b.ReportMetric(header, "ns/op")
}

func newRSAKey(b *testing.B) issuer.Key {
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		b.Fatal(err)
	}
	return issuer.Key{JSONWebKey: jose.JSONWebKey{Key: private, KeyID: "first", Algorithm: "RS256"}}
}
