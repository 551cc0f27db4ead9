package sliding

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

// The origin has used 3000 and reserved 1500, in one cell. After an hour, a reservation is too old
// to be restored.
func TestARestoredWindowCountsUsageAndNotExpiredEstimates(t *testing.T) {
	tier.Full(t)
	seeds.SkipSlow(t)
	const limits = "limits: [{name: api, key: user, capacity: 9000, window: day, sliding: true, strict: %v}]"
	for steps, want := range map[string]int{
		"backup restore-target":                                     3000,
		"backup restore-target settle-target":                       3020,
		"backup hour restore-target restore-target":                 3000,
		"backup restore-target hour restore-target":                 3000,
		"backup reset-target restore-target":                        3000,
		"backup settle hour restore":                                3020,
		"renew backup hour restore-target":                          3020,
		"backup settle hour restore-target backup restore-target":   3020,
		"backup restore-target settle backup restore-target":        3020,
		"cut settle backup heal hour restore-target restore-target": 3020,
		"cut exceed backup heal hour restore-target restore-target": 5000,
		"cut exceed backup heal hour restore":                       5000,
	} {
		for _, strict := range []bool{false, true} {
			t.Run(fmt.Sprint(steps, " strict=", strict), func(t *testing.T) {
				harness.Story(t, 3, fmt.Sprintf(limits, strict), func(net *memnet.Network, origin []*harness.Operator) {
					others, _ := harness.Operators(t, memnet.New(2), 1, fmt.Sprintf(limits, strict))
					defer others[0].Stop()
					time.Sleep(5 * time.Second)
					playRestore(strings.Fields(steps), net, origin, others[0]).Want("GET /v1/buckets/api/k", fmt.Sprintf(`"used":%d,`, want))
				})
			})
		}
	}
}

// playRestore returns the node that has restored the last backup. A step with the suffix "-target"
// runs on the target, and any other on a node of the origin that has not made the reservation.
func playRestore(steps []string, net *memnet.Network, origin []*harness.Operator, target *harness.Operator) (restored *harness.Operator) {
	origin[0].OK("POST /v1/take/api/k?cost=3000")
	_, id, _ := strings.Cut(origin[0].Want("POST /v1/reserve/api/k?cost=1500&ttl=10s", "^200 "), `{"id":"`)
	id, _, _ = strings.Cut(id, `"`)
	var file string
	for _, step := range steps {
		time.Sleep(time.Second)
		o := origin[2]
		action, onTarget := strings.CutSuffix(step, "-target")
		if onTarget {
			o = target
		}
		switch action {
		case "backup":
			file = o.Do("GET /-/backup?partial=true", "") // the node may be cut off
		case "restore":
			o.Do("POST /-/restore?merge=true", file)
			restored = o
		case "settle":
			o.OK("POST /v1/settle/" + id + "?used=20")
		case "exceed":
			o.OK("POST /v1/settle/" + id + "?used=2000")
		case "renew":
			o.OK("POST /v1/renew/" + id + "?used=20&ttl=10s")
		case "reset":
			o.OK("POST /v1/take/api/k", "POST /v1/reset/api/k")
		case "cut", "heal":
			harness.Partition(net, action == "cut", o.Machine, origin[0].Machine, origin[1].Machine)
		case "hour":
			time.Sleep(15 * time.Second)
			harness.RestartAfter(time.Hour, target.Machine, origin[0].Machine, origin[1].Machine, origin[2].Machine)
		}
	}
	time.Sleep(15 * time.Second)
	return restored
}
