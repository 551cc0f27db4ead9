package sliding

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/tier"
)

const second = time.Second

func TestOneNodeAllowsTheCapacityInAnyWindowAndNoMore(t *testing.T) {
	playOn(t, 1, false, func(s *story) {
		random := rand.New(rand.NewPCG(1, 2))
		var allowed []time.Time
		within := func(d time.Duration) (n int) {
			for n < len(allowed) && time.Since(allowed[len(allowed)-1-n]) < d {
				n++
			}
			return n
		}
		denied := 0
		for range 400 {
			time.Sleep(time.Duration(random.ExpFloat64() * float64([]time.Duration{second / 10, 8 * second}[random.IntN(2)])))
			d, err := s.nodes[0].Take("api", "k", 1)
			switch {
			case err != nil:
				s.Fatal(err)
			case d.Allowed:
				allowed = append(allowed, time.Now())
			case within(time.Minute*33/32+margin) < 10:
				s.Fatalf("denied after %d takes", within(time.Minute*33/32))
			default:
				denied++
			}
			if within(time.Minute) > 10 {
				s.Fatalf("%d takes in a minute", within(time.Minute))
			}
		}
		if denied < 40 {
			s.Errorf("only %d takes were denied, so the limit was hardly reached", denied)
		}
	})
}

func TestRetryAfterIsWhenTheCostFits(t *testing.T) {
	everywhere(t, func(s *story) {
		s.want("POST /v1/take/api/k?cost=3", `^200 "api";q=10;w=60 .*"remaining":7,"capacity":10,"refill_rate":0,"window":"minute","sliding":true,"retry`)
		s.at(20 * second)
		s.take(7)
		s.at(45 * second)
		s.freeAt(3, time.Minute)
		s.freeAt(4, 80*second)
		s.want("GET /v1/usage?user=k", `"used":10,.*"next":{"allowed":false,"reason":"rate_limited","retry_after_ms":1[45]\d\d\d`)
		time.Sleep(s.denied(3))
		s.nodes[s.turn%len(s.nodes)].OK("POST /v1/take/api/k?cost=3")
	})
}

func TestSettlementsAndRefundsReturnTokensToTheirOwnTake(t *testing.T) {
	everywhere(t, func(s *story) {
		id := s.reserve(3, "5m")
		s.at(10 * second)
		s.want("POST /v1/take/api/k?cost=2&idempotency_key=a", "^200 ")
		s.at(20 * second)
		s.take(2)
		s.at(30 * second)
		s.take(3)
		s.at(40 * second)
		s.want("POST /v1/settle/"+id+"?used=1", "^200 ")
		s.want("POST /v1/refund/api/k?cost=2&idempotency_key=a", "^200 ")
		s.refund(2, 20*second)
		s.used(59*second, 4)
		s.used(61*second, 3)
		s.used(89*second, 3)
		s.used(91*second, 0)
	})
}

func TestATakeThatHasLeftTheWindowGivesNothingBack(t *testing.T) {
	everywhere(t, func(s *story) {
		settled := s.reserve(3, "5m")
		s.reserve(2, "70s")
		s.want("POST /v1/take/api/k?cost=2&idempotency_key=a", "^200 ")
		s.take(2)
		s.at(62 * second)
		s.take(10)
		s.freeAt(1, 122*second)
		s.want("POST /v1/settle/"+settled+"?used=0", "^200 ")
		s.want("POST /v1/refund/api/k?cost=2&idempotency_key=a", `^200 .*"tokens":0,`)
		s.refund(2, second/2)
		s.used(80*second, 10)
	})
}

func TestAnEstimateThatExpiresWithinTheWindowShortensTheWait(t *testing.T) {
	everywhere(t, func(s *story) {
		s.reserve(10, "10s")
		s.at(5 * second)
		if wait := s.denied(1); wait > 8*second {
			s.Errorf("the wait is %v", wait)
		}
		s.used(14*second, 0)
	})
}

func TestCreditsUndoTheNewestTakesAndChargesCountNow(t *testing.T) {
	everywhere(t, func(s *story) {
		id := s.reserve(4, "5m")
		s.at(10 * second)
		s.take(4)
		s.at(55 * second) // the token bucket behind the window is full again
		s.want("POST /v1/credit/api/k?tokens=3", `^200 .*"tokens":3`)
		s.used(57*second, 5)
		s.want("POST /v1/settle/"+id+"?used=6", "^200 ")
		s.want("POST /v1/charge/api/k?cost=1", "^200 ")
		s.used(61*second, 4)
		s.used(71*second, 3)
		s.used(116*second, 3)
		s.used(119*second, 0)
	})
}

func TestABurstOnSeveralNodesIsRepaid(t *testing.T) {
	playOn(t, 3, false, func(s *story) {
		var sinceTick time.Duration // the refill that repays a take counts from its node's last tick
		for _, o := range s.nodes {
			clock := o.Node.Refill()
			sinceTick = max(sinceTick, time.Duration(clock.Interpolate(crdt.Quorum)-clock.Reading(crdt.Quorum)))
			o.OK("POST /v1/take/api/k?cost=10")
		}
		s.began = s.began.Add(-sinceTick)
		s.at(second)
		s.freeAt(1, 126*second) // 21 tokens at 10 per minute
	})
}

func TestAMinorityStopsItsWindows(t *testing.T) {
	playOn(t, 3, false, func(s *story) {
		s.take(10)
		s.at(second)
		alone := s.nodes[2]
		harness.Partition(s.net, true, alone.Machine, s.nodes[0].Machine, s.nodes[1].Machine)
		s.at(70 * second)
		alone.Want("POST /v1/take/api/k", "^429 ")
		s.nodes[0].OK("POST /v1/take/api/k?cost=6")
		harness.Partition(s.net, false, alone.Machine, s.nodes[0].Machine, s.nodes[1].Machine)
		s.used(120*second, 6)
	})
}

// The guide's table of what a partition costs.
func TestEachSideOfAPartitionAllowsAtMostTheCapacity(t *testing.T) {
	tier.Full(t)
	for setting, want := range map[string]string{
		"on_partition: quorum": "[[30 30] [30 0] [30 0]]",
		"on_partition: share":  "[[30 30] [20 10] [20 10]]",
		"on_partition: open":   "[[30 30] [30 30] [30 30]]",
		"strict: true":         "[[30 0] [30 0] [30 0]]",
	} {
		config := "limits: [{name: api, key: user, capacity: 30, window: minute, sliding: true, " + setting + "}]"
		harness.Story(t, 3, config, func(net *memnet.Network, nodes []*harness.Operator) {
			harness.Partition(net, true, nodes[2].Machine, nodes[0].Machine, nodes[1].Machine)
			time.Sleep(10 * second)
			var allowed [3][2]int // by round, in the majority and the minority
			for round := range allowed {
				for side, o := range nodes[1:] {
					for strings.HasPrefix(o.Send("POST /v1/take/api/k"), "200 ") {
						allowed[round][side]++
					}
				}
				time.Sleep(61 * second)
			}
			if got := fmt.Sprint(allowed); got != want {
				t.Errorf("%s: allowed %s, want %s", setting, got, want)
			}
		})
	}
}

func TestPlansAndOverridesSetTheCapacityAndKeepTheUsage(t *testing.T) {
	everywhere(t, func(s *story) {
		s.take(10)
		s.at(30 * second)
		s.want("PUT /-/plans/user=k?plan=pro", "^200 ")
		s.want("POST /v1/take/api/k?cost=10", `^200 "api";q=20;w=60 .*"remaining":0`)
		secondTake := time.Since(s.began)
		s.want("PUT /-/plans/user=k?plan=small", "^200 ")
		s.at(40 * second)
		s.freeAt(1, secondTake+time.Minute)
		s.want(`PUT /-/plans/user=k {"overrides":{"api":21}}`, "^200 ")
		s.take(1)
		s.denied(1)
		s.want(`PUT /-/plans/user=k {"overrides":{"api":{"refill_rate":5}}}`, "^400 ")
		s.want("POST /v1/topup/api/k?tokens=5", "^400 .*sliding window")
	})
}

func TestAResetEmptiesTheWindowAndItsEstimates(t *testing.T) {
	everywhere(t, func(s *story) {
		id := s.reserve(10, "5m")
		s.at(second / 2)
		s.want("POST /v1/reset/api/k", "^200 ")
		s.take(10)
		s.want("POST /v1/settle/"+id+"?used=0", "^200 ")
		s.refund(10, 0)
		s.used(59*second, 10)
	})
}

func TestADeniedGroupCountsNothing(t *testing.T) {
	everywhere(t, func(s *story) {
		s.want("POST /v1/take/both/k", "^200 ")
		s.at(second)
		s.want("POST /v1/take/both/k", "^429 ")
		s.at(30 * second)
		s.want("POST /v1/take/both/k", "^429 ")
		s.used(59*second, 1)
		s.used(time.Minute+margin, 0)
	})
}

func TestALockoutOutlastsTheWindow(t *testing.T) {
	everywhere(t, func(s *story) {
		s.want("POST /v1/take/login/k?cost=2", "^200 ")
		s.want("POST /v1/take/login/k", "^429 ")
		s.at(30 * second)
		s.want("POST /v1/take/login/k", "^429 ")
		s.at(62 * second)
		s.want("POST /v1/take/login/k?cost=2", "^200 ")
	})
}

func TestWaitersGetTheirTurnsWhenTakesLeaveTheWindow(t *testing.T) {
	everywhere(t, func(s *story) {
		s.take(4)
		s.at(20 * second)
		s.take(6)
		granted := make(chan time.Duration)
		for range 3 {
			server := s.next().Server()
			go func() { granted <- s.wait(server, 4) }()
		}
		for _, want := range []time.Duration{time.Minute, 80 * second, 2 * time.Minute} {
			if got := <-granted; got < want || got > want+second {
				s.Errorf("granted at %v, want %v", got, want)
			}
		}
	})
}

func TestTheWindowSurvivesRestarts(t *testing.T) {
	everywhere(t, func(s *story) {
		s.take(4)
		s.at(10 * second)
		s.take(6)
		var machines []*harness.Machine
		for _, o := range s.nodes {
			machines = append(machines, o.Machine)
		}
		harness.StopAll(machines...)
		s.at(20 * second)
		harness.StartAll(machines...)
		s.used(59*second, 10)
		s.used(65*second, 6)
		s.used(75*second, 0)
	})
}

func TestEditsKeepTheTakes(t *testing.T) {
	everywhere(t, func(s *story) {
		edit := func(version int, settings string) {
			s.nodes[0].Reload(version, fmt.Sprintf("limits: [{name: api, key: user, capacity: 10, strict: %v, %s}]", s.strict, settings))
		}
		s.take(10)
		s.at(30 * second)
		edit(2, "refill_rate: 10/m")
		s.at(33 * second)
		s.nodes[0].Want("GET /v1/buckets/api/k", `"tokens":5,`)
		edit(3, "window: day")
		s.at(36 * second)
		edit(4, "window: 2m, sliding: true")
		s.used(119*second, 10)
		s.used(121*second, 0)
	})
}

func TestARestoreAddsEachTakeOnce(t *testing.T) {
	everywhere(t, func(s *story) {
		s.take(3)
		s.at(10 * second)
		s.take(2)
		first := s.next().Do("GET /-/backup", "")
		s.at(20 * second)
		s.take(1)
		later := s.next().Do("GET /-/backup", "")
		s.next().Do("POST /-/restore?merge=true", first)
		s.used(25*second, 6)

		fresh, machines := harness.Operators(s.T, memnet.New(2), 1, fmt.Sprintf(limits, s.strict))
		defer harness.StopAll(machines...)
		s.nodes = fresh
		s.at(35 * second)
		s.take(1)
		for _, backup := range []string{first, first, later, first, later} {
			time.Sleep(second)
			s.next().Do("POST /-/restore?merge=true", backup)
		}
		s.used(59*second, 7)
		s.used(62*second, 4)
		s.used(72*second, 2)
		s.used(82*second, 1)
	})
}

func TestAJumpOfTheRefillClockFreesNothing(t *testing.T) {
	everywhere(t, func(s *story) {
		pause := func(paused bool) {
			for _, o := range s.nodes {
				o.Want(fmt.Sprint("POST /-/refill?paused=", paused), "^20")
			}
		}
		pause(true)
		s.at(2 * time.Minute)
		s.take(10)
		pause(false)
		s.used(179*second, 10)
		s.used(181*second, 0)
	})
}

func TestALowerCapacityDeniesOnlyWhileTheTakesAreInTheWindow(t *testing.T) {
	everywhere(t, func(s *story) {
		s.want(`PUT /-/plans/user=k {"overrides":{"api":1000}}`, "^200 ")
		s.take(1000)
		taken := time.Since(s.began)
		s.at(50 * second)
		s.want("DELETE /-/plans/user=k", "^20")
		s.freeAt(10, taken+time.Minute)
		s.used(61*second, 0)
	})
}

func TestATakeFromBeforeAnEditIsRefundedFromTheTokenBucket(t *testing.T) {
	everywhere(t, func(s *story) {
		file := "limits: [{name: api, key: user, capacity: 10, strict: %v, %s}]"
		s.nodes[0].Reload(2, fmt.Sprintf(file, s.strict, "refill_rate: 10/3650d"))
		s.at(2 * second)
		id := s.reserve(5, "5m")
		s.nodes[0].Reload(3, fmt.Sprintf(file, s.strict, "window: 3650d, sliding: true"))
		s.at(3 * second)
		s.take(4)
		s.want("POST /v1/settle/"+id+"?used=0", "^200 ")
		s.used(5*second, 4)
	})
}

func TestTheWaitConsidersAnOverrideThatEnds(t *testing.T) {
	everywhere(t, func(s *story) {
		s.want(`PUT /-/plans/user=k {"overrides":{"api":{"capacity":2,"for":"20s"}}}`, "^200 ")
		s.take(2)
		if at := s.denied(1) + time.Since(s.began); at < 20*second || at > 22*second {
			s.Errorf("a take may retry at %v, but the override ends at 20s", at)
		}
	})
}
