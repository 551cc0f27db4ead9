package clients

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"log"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node/client"
)

// goDriver is the driver of the Go client. The test binary runs it instead of the tests if its
// argument is goDriverArg.
type goDriver struct {
	in     *json.Decoder
	out    *json.Encoder
	client *client.Client

	mu                    sync.Mutex // guards the progress of the background jobs that the "start" operation runs
	served                []string
	denied, failed, ended int
}

const goDriverArg = "go-driver"

type goLine struct {
	client.Request
	client.RankingQuery
	Subject, Rater        string
	Subjects              []string
	Vote                  int
	Address               netip.Addr `json:"client_address"`
	Remaining             int64
	Work                  milliseconds `json:"work_ms"`
	Op, How, Token, Label string
	CA                    string
	PerSecond             int `json:"per_second"`
	Nodes                 []string
	Count, Concurrency    int
	OwnKey                string       `json:"idempotency_key"`
	OnFailure             string       `json:"on_failure"`
	Timeout               milliseconds `json:"timeout_ms"`
	Deadline              milliseconds `json:"deadline_ms"`
	Cancel                milliseconds `json:"cancel_ms"`
	Pause                 milliseconds `json:"pause_ms"`
	TTL                   milliseconds `json:"ttl_ms"`
}

type milliseconds float64

func (ms milliseconds) duration() time.Duration { return time.Duration(ms) * time.Millisecond }

func runGoDriver() {
	d := &goDriver{in: json.NewDecoder(os.Stdin), out: json.NewEncoder(os.Stdout)}
	for {
		d.reply(d.call(d.read()))
	}
}

func (d *goDriver) read() (l goLine) {
	if d.in.Decode(&l) != nil {
		os.Exit(0)
	}
	l.IdempotencyKey, l.MaxWait = l.OwnKey, l.Deadline.duration()
	return l
}

func (d *goDriver) reply(result any, err error) {
	if err != nil {
		kind := "other"
		switch {
		case errors.Is(err, client.ErrOutcomeUnknown):
			kind = "unknown"
		case errors.Is(err, client.ErrUnavailable):
			kind = "unavailable"
		case errors.Is(err, context.Canceled):
			kind = "canceled"
		case errors.As(err, new(*client.CallError)):
			kind = "invalid"
		}
		result = object{"error": kind, "message": err.Error()}
	} else if v, ok := result.(*client.Decision); ok {
		result = object{"allowed": v.Allowed, "reason": v.Reason, "degraded": v.Degraded, "remaining": v.Remaining, "retry_after_ms": v.RetryAfterMS, "again": v.Again, "spent": v.Spent}
	}
	d.out.Encode(result)
}

func (d *goDriver) call(l goLine) (_ any, err error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	switch l.Op {
	case "new":
		onFailure := map[string]client.Fallback{"open": client.FailOpenOnOutage, "closed": client.FailClosed}[l.OnFailure]
		d.client, err = client.New(client.Config{Nodes: l.Nodes, Token: l.Token, Timeout: l.Timeout.duration(), OnFailure: onFailure, TLS: trusting(l.CA)})
	case "take":
		return d.client.Decide(ctx, l.Request)
	case "wait":
		if l.Cancel > 0 {
			time.AfterFunc(l.Cancel.duration(), cancel)
		}
		ctx, stop := context.WithTimeout(ctx, l.Deadline.duration())
		defer stop()
		return d.client.Wait(ctx, l.Request)
	case "pause":
		left, err := d.client.Pause(ctx, l.Request, l.Pause.duration())
		return object{"paused_for_ms": left.Milliseconds()}, err
	case "remaining":
		lowered, err := d.client.ReportRemaining(ctx, l.Request, l.Remaining)
		return object{"lowered_by": lowered}, err
	case "start":
		var queued sync.WaitGroup
		queued.Add(l.Count)
		for range l.Count {
			go d.runScope(l, sync.OnceFunc(queued.Done))
		}
		queued.Wait()
	case "progress":
		d.mu.Lock()
		defer d.mu.Unlock()
		return object{"served": slices.Clone(d.served), "denied": d.denied, "errors": d.failed, "ended": d.ended}, nil
	case "refund":
		err = d.client.Refund(ctx, l.Request)
	case "charge":
		if l.OwnKey != "" {
			return d.client.ChargeRequest(ctx, l.Request)
		}
		if l.Keys != nil {
			return d.client.ChargeAmounts(ctx, l.Limit, l.Keys, l.Amounts, cmp.Or(l.Cost, 1))
		}
		return d.client.Charge(ctx, l.Limit, l.Key, l.Cost)
	case "reset":
		if l.OwnKey != "" {
			return d.client.ResetRequest(ctx, l.Request)
		}
		if l.Keys != nil {
			return object{}, d.client.ResetNamed(ctx, l.Limit, l.Keys)
		}
		err = d.client.Reset(ctx, l.Limit, l.Key)
	case "usage":
		buckets, err := d.client.Usage(ctx, l.Request)
		used := object{}
		for _, b := range buckets {
			used[b.Limit] = b.Used
		}
		return object{"used": used}, err
	case "vote":
		return d.client.Vote(ctx, client.Ballot{Subject: l.Subject, Vote: l.Vote, Rater: l.Rater, IdempotencyKey: l.OwnKey, ClientAddress: l.Address, Keys: l.Keys})
	case "ratings":
		ratings, err := d.client.Ratings(ctx, l.Subjects, l.Rater)
		return object{"ratings": ratings}, err
	case "ranking":
		return d.client.Ranking(ctx, l.RankingQuery)
	case "load":
		return d.load(ctx, l), nil
	case "reserve":
		return d.reserve(ctx, cancel, l)
	default:
		log.Panic("unknown op ", l.Op)
	}
	return object{}, err
}

// watchedContext calls onDone whenever its Done method is called.
type watchedContext struct {
	context.Context
	onDone func()
}

func (c watchedContext) Done() <-chan struct{} {
	c.onDone()
	return c.Context.Done()
}

// runScope calls queued once the job has its position in the client. The client first calls Done
// after that, when it is about to block.
func (d *goDriver) runScope(l goLine, queued func()) {
	defer queued()
	decision, err := d.client.WithReservation(watchedContext{context.Background(), queued}, l.Request, l.TTL.duration(), func(*client.Scope) error {
		d.mu.Lock()
		d.served = append(d.served, l.Label)
		d.mu.Unlock()
		time.Sleep(l.Work.duration())
		return nil
	})
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ended++
	if err != nil {
		d.failed++
	} else if !decision.Allowed {
		d.denied++
	}
}

func (d *goDriver) load(ctx context.Context, l goLine) object {
	var started, allowed, denied, degraded, failed atomic.Int64
	decide := d.client.Decide
	if l.Queue != nil {
		decide = d.client.Wait
	}
	var mu sync.Mutex // guards slowest
	var slowest time.Duration
	take := func() {
		began := time.Now()
		switch v, err := decide(ctx, l.Request); {
		case err != nil:
			failed.Add(1)
		case v.Degraded:
			degraded.Add(1)
		case v.Allowed:
			allowed.Add(1)
		default:
			denied.Add(1)
		}
		mu.Lock()
		defer mu.Unlock()
		slowest = max(slowest, time.Since(began))
	}
	var wg sync.WaitGroup
	for range l.Concurrency {
		wg.Go(func() {
			for started.Add(1) <= int64(l.Count) {
				take()
			}
		})
	}
	for i, began := 0, time.Now(); l.PerSecond > 0 && i < l.Count; i++ {
		time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / time.Duration(l.PerSecond))))
		wg.Go(take)
	}
	wg.Wait()
	return object{"allowed": allowed.Load(), "denied": denied.Load(), "degraded": degraded.Load(), "errors": failed.Load(), "slowest_ms": slowest.Milliseconds()}
}

func trusting(file string) *tls.Config {
	if file == "" {
		return nil
	}
	pem, err := os.ReadFile(file)
	if err != nil {
		log.Panic(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	return &tls.Config{RootCAs: roots}
}

func (d *goDriver) reserve(ctx context.Context, cancel func(), l goLine) (result any, err error) {
	const thrown = "thrown by the driver"
	defer func() {
		if v := recover(); v == thrown {
			result = object{}
		} else if v != nil {
			panic(v)
		}
	}()
	return d.client.WithReservation(ctx, l.Request, l.TTL.duration(), func(s *client.Scope) error {
		d.reply(&s.Decision, nil)
		for l = d.read(); l.Op == "report"; l = d.read() {
			if l.Amounts != nil {
				s.ReportAmounts(l.Amounts)
			} else {
				s.Report(l.Cost)
			}
			d.reply(object{}, nil)
		}
		switch l.How {
		case "throw":
			panic(thrown)
		case "cancel":
			cancel()
		}
		return nil
	})
}
