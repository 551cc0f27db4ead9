package queues

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestReportsOfOneFigureLowerABucketOnce(t *testing.T) {
	play(t, func(c *cluster) {
		for _, limit := range []string{"slow", "quota", "strict-quota"} {
			var reports []*call
			for i := range 4 {
				reports = append(reports, start(c.nodes[i%3], "report/"+limit+"/acme", "Remaining: 400"))
			}
			responses := ""
			for _, one := range reports {
				responses += one.want("^200").response.Body.String()
			}
			if strings.Count(responses, `{"lowered_by":99600}`) != 1 || strings.Count(responses, `{"lowered_by":0}`) != 3 {
				c.Errorf("%s: the responses are\n%s", limit, responses)
			}
			start(c.nodes[0], "report/"+limit+"/acme", "Remaining: 9223372036854775807").want(`^200  {"lowered_by":0}`)
			start(c.nodes[1], "take/"+limit+"/acme?cost=400", "Wait: 1ms").want(`^200 .*"remaining":0,`)
		}
		c.wantUsed("strict-quota", 100000)
	})
}

func TestANegativeReportHoldsWaitersUntilTheDebtIsRepaid(t *testing.T) {
	play(t, func(c *cluster) {
		for i, queue := range []string{"tokens", "strict-tokens"} {
			for range 2 {
				start(c.nodes[i], "report/"+queue+"/acme", "Remaining: -2000").want("^200")
			}
			start(c.nodes[2], "take/"+queue+"/acme?cost=1000", "Wait: 1m").want("^200").after(2.8, 3.3)
		}
	})
}

func TestAReportNamesOneBucket(t *testing.T) {
	play(t, func(c *cluster) {
		for node := range 3 {
			path := fmt.Sprint("report/chat?user=ann&org=", node)
			start(c.nodes[node], path, "Remaining: 1500", "Queue: tokens").want(`^200  {"lowered_by":500}`)
			start(c.nodes[node], path, "Remaining: 1500").want("^400 .*X-RateLimit-Queue")
			start(c.nodes[node], fmt.Sprint("report/sized/", node, "?capacity=10&refill_rate=1"), "Remaining: 4").want(`^200  {"lowered_by":6}`)
		}
		time.Sleep(time.Second)
		for _, remaining := range []string{"", "1.5", "many", "-9223372036854775808"} {
			start(c.nodes[0], "report/rate/acme", "Remaining: "+remaining).want("^400 .*X-RateLimit-Remaining")
		}
		start(c.nodes[0], "report/slots/acme", "Remaining: 0").want("^400 .*concurrency limit")
		start(c.nodes[0], "report/allowance/acme", "Remaining: 0").want("^400 .*spending chain")
	})
}
