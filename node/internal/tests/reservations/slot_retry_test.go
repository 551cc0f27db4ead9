package reservations

import (
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

func TestAnEarlyReleaseOfASlotCanBeRepeated(t *testing.T) {
	harness.Story(t, 3, "limits: [{name: calls, key: org, capacity: 10, in_flight: true}]", func(net *memnet.Network, nodes []*harness.Operator) {
		away := nodes[0]
		harness.Partition(net, true, away.Machine, nodes[1].Machine, nodes[2].Machine)
		settle := "POST /v1/settle/" + newID(nodes[1], "POST /v1/reserve/calls/ann") + "?used=25"
		away.Want(settle, "^202")
		harness.Partition(net, false, away.Machine, nodes[1].Machine, nodes[2].Machine)
		time.Sleep(5 * time.Second)
		away.Want(settle, `^200 .*"again":true`)
	})
}
