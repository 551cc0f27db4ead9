package ratings

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/lifecycle/startup"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const manyVotes = "limits: [{name: per-user, capacity: 1000, window: lifetime}]\n"

// post returns a vote from a backend on loopback. headers has names and values in turn.
func post(subject, body string, headers ...string) *http.Request {
	r := httptest.NewRequest(http.MethodPost, "http://localhost/v1/ratings/"+subject, strings.NewReader(body))
	r.RemoteAddr = "127.0.0.1:5000"
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Add(pair[0], pair[1])
	}
	return r
}

func serve(o *harness.Operator, r *http.Request) *httptest.ResponseRecorder {
	w, server := httptest.NewRecorder(), o.Server() // creates the operator token
	r.Header.Set("Authorization", fixture.OperatorBearer(o.T, &o.Config))
	server.ServeHTTP(w, r)
	return w
}

func annVotes(subject string, vote int, at time.Time) *http.Request {
	return post(subject, fmt.Sprintf(`{"vote":%d,"rater":"ann"}`, vote), api.HeaderVoteTime, micros(at))
}

func micros(t time.Time) string { return strconv.FormatInt(t.UnixMicro(), 10) }

func totalsOf(vote int) string { return fmt.Sprintf(`"up":%d,"down":%d,`, max(vote, 0), max(-vote, 0)) }

// A caller stamps its votes. Their attempts reach any node at any later time, also across a partition.
func TestTheVoteWithTheLatestTimeCounts(t *testing.T) {
	seeds.Run(t, 5, func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		skew := func() time.Duration { return time.Duration(random.IntN(20_000)-10_000) * time.Millisecond }
		harness.Bubble(t, func(t *testing.T, network *memnet.Network) {
			ms := harness.StartCluster(t, network, 3, func(c *config.Config) {
				*c = fixture.WithFile(t, *c, harness.AccountsFile(1, manyVotes))
				c.WallAhead = skew()
			})
			defer harness.StopAll(ms...)
			nodes := []*harness.Operator{harness.NewOperator(ms[0]), harness.NewOperator(ms[1]), harness.NewOperator(ms[2])}
			var last [10]int
			var late []*http.Request
			ahead := skew()
			for step := range 200 {
				if step%50 == 0 {
					harness.Partition(network, step%100 == 0, ms[0], ms[1:]...)
				}
				time.Sleep([]time.Duration{time.Microsecond, time.Millisecond, 100 * time.Millisecond}[random.IntN(3)])
				i, vote, at := (step/20+random.IntN(2))%len(last), random.IntN(3)-1, time.Now().Add(ahead)
				last[i] = vote
				if w := serve(nodes[random.IntN(3)], annVotes(fmt.Sprint(i), vote, at)); !strings.Contains(w.Body.String(), totalsOf(vote)) {
					t.Fatalf("step %d: a vote of %d got %d %s", step, vote, w.Code, w.Body)
				}
				late = append(late, annVotes(fmt.Sprint(i), vote, at))
				if random.IntN(2) == 0 {
					k := random.IntN(len(late))
					serve(nodes[random.IntN(3)], late[k])
					late = slices.Delete(late, k, k+1)
				}
			}
			for _, r := range slices.Backward(late) {
				serve(nodes[random.IntN(3)], r)
			}
			time.Sleep(30 * time.Second)
			for _, o := range nodes {
				for i, vote := range last {
					o.Want(fmt.Sprint("GET /v1/ratings/", i), totalsOf(vote))
				}
			}
		})
	})
}

func TestNoTimeKeepsLaterVotesOut(t *testing.T) {
	harness.Story(t, 1, manyVotes, func(_ *memnet.Network, nodes []*harness.Operator) {
		o, now := nodes[0], time.Now().Add(nodes[0].Config.WallAhead)
		want := func(r *http.Request, status int, text string, usable time.Time) {
			t.Helper()
			w := serve(o, r)
			offered := strings.Join(w.Header()[api.HeaderVoteTime], "") //nolint:staticcheck // the node's spelling
			if w.Code != status || !strings.Contains(w.Body.String(), text) || (offered == micros(usable)) == usable.IsZero() {
				t.Errorf("got %d %s with the time %q, want %d %s with %s", w.Code, w.Body, offered, status, text, micros(usable))
			}
		}
		var none time.Time
		for _, text := range []string{"", "-1", "1.5", "soon", "99999999999999999999"} {
			want(post("a", `{"vote":1}`, api.HeaderVoteTime, text), 400, "whole microseconds", none)
		}
		want(annVotes("a", 1, time.UnixMicro(1<<63-1)), 400, "a minute ahead", now)
		want(annVotes("a", 1, now.Add(61*time.Second)), 400, "a minute ahead", now)
		want(annVotes("a", 1, time.UnixMicro(now.UnixMilli())), 400, "send microseconds", now)
		want(annVotes("a", 1, time.UnixMicro(0)), 400, "send microseconds", now)

		limit := now.Add(time.Minute)
		next := limit.Add(time.Microsecond)
		want(annVotes("a", 1, limit), 200, `"vote":1,"changed":true`, none)
		want(annVotes("a", 1, limit), 200, `"vote":1,"changed":false`, none)
		want(annVotes("a", -1, limit), 200, `"vote":1,"changed":false`, next)
		want(annVotes("a", -1, now), 200, `"vote":1,"changed":false`, next)
		o.Want("GET /v1/buckets/per-user/ann", `"tokens":998,`)
		want(annVotes("a", -1, next), 200, `"vote":-1,"changed":true`, none)
		want(post("a", `{"vote":1,"rater":"ann"}`), 200, `"vote":1,"changed":true`, none)
		o.Want("DELETE /-/votes/ann", `"withdrawn":1,`)
	})
}

func TestAVoteWhoseConnectionIsClosedIsDropped(t *testing.T) {
	s := harness.IdleServer(t, fixture.Config(t))
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	client, err := new(net.Dialer).DialContext(t.Context(), "tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	conn, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	vote := func(value int) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		s.ServeHTTP(w, post("a", fmt.Sprintf(`{"vote":%d,"rater":"ann"}`, value)).WithContext(startup.WithConn(t.Context(), conn)))
		return w
	}
	if w := vote(1); w.Code != http.StatusOK {
		t.Fatal(w.Code, w.Body)
	}
	client.Close()
	_, _ = conn.Read(make([]byte, 1)) // waits for the end of the connection
	if w := vote(-1); w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), string(api.CodeNotApplied)) {
		t.Error(w.Code, w.Body)
	}
	if r := s.Ratings.LookRating("a"); r.Up != 1 {
		t.Errorf("the abandoned vote has counted: %+v", r)
	}
}
