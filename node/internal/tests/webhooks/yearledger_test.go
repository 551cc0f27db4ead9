package webhooks

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/goccy/go-yaml"
)

// The quotas of the guide, in spending order.
const (
	trial = iota
	allowance
	prepaid
	overage
)

var quotaNames = [...]string{"trial", "monthly", "credits", "overage"}

// amounts has a number of tokens for each quota.
type amounts [len(quotaNames)]int64

// priceList is the guide's config. The ledger reads it without the product's parser.
type priceList struct {
	text   string
	Limits []struct {
		Name      string
		Capacity  int64
		WarnBelow int64 `yaml:"warn_below"`
	}
	Plans map[string]map[string]int64
}

func readPriceList(t *testing.T) *priceList {
	guide, err := os.ReadFile("../../../../cmd/openclaw-edge/docs/guides/metered-plans.md")
	if err != nil {
		t.Fatal(err)
	}
	p := &priceList{text: string(regexp.MustCompile("(?s)```yaml\n(.*?)```").FindSubmatch(guide)[1])}
	if err := yaml.Unmarshal([]byte(p.text), p); err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, l := range p.Limits {
		names = append(names, l.Name)
	}
	if !slices.Equal(names, quotaNames[:]) {
		t.Fatalf("the guide has the limits %v, the ledger %v", names, quotaNames)
	}
	return p
}

// planNames returns the names of all plans, followed by "" for no plan.
func (p *priceList) planNames() []string { return append(slices.Sorted(maps.Keys(p.Plans)), "") }

// ledger computes one customer's balances. It takes no number from a response.
type ledger struct {
	prices       *priceList
	plan         string
	bought, used amounts
	held         int64 // the estimate of the running call
}

func (l *ledger) left(quota int) int64 {
	capacity, ok := l.prices.Plans[l.plan][quotaNames[quota]]
	if !ok {
		capacity = l.prices.Limits[quota].Capacity
	}
	return max(0, capacity+l.bought[quota]-l.used[quota])
}

// fits reports whether there is room for a cost beside the running call.
func (l *ledger) fits(cost int64) bool {
	return cost+l.held <= l.left(trial)+l.left(allowance)+l.left(prepaid)+l.left(overage)
}

// spend charges the quotas in order. What does not fit is overage.
func (l *ledger) spend(cost int64) {
	for quota := range l.used {
		share := min(cost, l.left(quota))
		l.used[quota] += share
		cost -= share
	}
	l.used[overage] += cost
}

func (l *ledger) isLow() bool {
	return l.used[prepaid] > 0 && l.left(prepaid) < l.prices.Limits[prepaid].WarnBelow
}
