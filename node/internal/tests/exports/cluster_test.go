package exports

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/memnet"
)

func TestMain(m *testing.M) { harness.Main(m) }

const (
	ordinary = "limits: [{name: quota, key: org, capacity: 1000000, window: lifetime}]"
	strict   = "limits: [{name: quota, key: org, capacity: 1000000, window: lifetime, strict: true}]"
)

var exportPaths = []string{"/-/usage?limit=quota&", "/-/plans?", "/-/plans?from=00&", "/-/ratings?"}

// cluster counts the tokens that its nodes have acknowledged.
type cluster struct {
	t       *testing.T
	net     *memnet.Network
	yaml    string
	voters  int
	nodes   []*harness.Operator
	running map[*harness.Operator]bool
	used    int
}

// play runs a story on voters that are each in their own region.
func play(t *testing.T, voters int, yaml string, story func(c *cluster)) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		c := &cluster{t: t, net: net, yaml: yaml, voters: voters, running: map[*harness.Operator]bool{}}
		defer func() { c.stop(c.nodes...) }()
		for range voters {
			c.add()
		}
		c.start(c.nodes...)
		story(c)
	})
}

// add returns a new machine, and starts no node.
func (c *cluster) add() *harness.Operator {
	m := harness.NewMachine(c.t, c.net, len(c.nodes), nodetest.Disk(c.t))
	m.Config = fixture.WithFile(c.t, m.Config, harness.AccountsFile(1, c.yaml))
	m.Config.Region, m.Config.Voters = m.Config.Node, c.voters
	if len(c.nodes) > 0 {
		m.Config.Join = []string{c.nodes[0].Addr}
	}
	c.nodes = append(c.nodes, harness.NewOperator(m))
	return c.nodes[len(c.nodes)-1]
}

func (c *cluster) start(nodes ...*harness.Operator) {
	for _, o := range nodes {
		o.Launch()
		c.running[o] = true
	}
	for _, o := range nodes {
		o.AwaitReady()
	}
	time.Sleep(5 * time.Second)
}

func (c *cluster) stop(nodes ...*harness.Operator) {
	for _, o := range nodes {
		if c.running[o] {
			o.Stop()
		}
		c.running[o] = false
	}
}

func (c *cluster) crash(o *harness.Operator) {
	o.Crash()
	c.running[o] = false
}

func (c *cluster) isolate(one *harness.Operator) {
	for _, o := range c.nodes {
		if o != one {
			c.net.Cut(one.Addr, o.Addr)
		}
	}
}

// take uses a token of each of so many customers.
func (c *cluster) take(o *harness.Operator, customers int) {
	c.t.Helper()
	for i := range customers {
		o.MustTake("quota", fmt.Sprint("customer-", i), 1)
		c.used++
	}
}

// exported returns the sum of an export, which must succeed.
func exported(o *harness.Operator, query string) (sum int) {
	o.T.Helper()
	var page api.UsagePage
	for more := true; more; more = page.Next != "" {
		response := o.Do("GET /-/usage?limit=quota&from="+page.Next+query, "")
		page = api.UsagePage{}
		if err := json.Unmarshal([]byte(response), &page); err != nil {
			o.T.Fatal(err)
		}
		for _, row := range page.Usage {
			sum += int(row.Used)
		}
	}
	return sum
}

func (c *cluster) wantWhole(nodes ...*harness.Operator) {
	c.t.Helper()
	for _, o := range nodes {
		if got := exported(o, ""); got != c.used {
			c.t.Errorf("%s exports %d of %d tokens", o.Config.Node, got, c.used)
		}
	}
}

// wantRefused checks that each export fails with the cause, unless it accepts partial data.
func wantRefused(o *harness.Operator, cause string) {
	o.T.Helper()
	for _, path := range exportPaths {
		o.Want("GET "+path, "^503 .*may be incomplete: .*"+cause+".*--partial")
		o.Want("GET "+path+"partial=true", "^200 ")
		o.Want("GET "+path+"partial=maybe", "^400 ")
	}
}

// wantNoBackup checks that a backup needs partial=true, and then records the cause.
func wantNoBackup(o *harness.Operator, cause string) {
	o.T.Helper()
	if status, body := o.Try("GET /-/backup", ""); status != http.StatusServiceUnavailable || !strings.Contains(body, cause) {
		o.T.Errorf("a backup of %s returns %d %.300q", o.Config.Node, status, body)
	}
	if file := o.Do("GET /-/backup?partial=true", ""); !strings.Contains(file, `"partial":true`) || !strings.Contains(file, cause) {
		o.T.Errorf("the partial backup begins with %.400q", file)
	}
}

func (c *cluster) configure(set func(*config.Config)) {
	for _, o := range c.nodes {
		set(&o.Config)
	}
}
