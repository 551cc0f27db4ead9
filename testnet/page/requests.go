package page

import (
	"context"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/testnet/local"
)

const (
	scrapeEvery   = time.Second
	scrapeTimeout = 10 * time.Second
)

// requests is what the nodes' HTTP listeners have answered. That is the user's traffic, because the
// simulated load opens no connections.
type requests struct {
	latest atomic.Pointer[[]requestCount]
}

// requestSeries matches the counters of all routes that have had a request.
var requestSeries = regexp.MustCompile(`(?m)^openclaw_http_requests_total\{method="(.*)",route="(.*)",status="(.*)"\} ([1-9]\S*)$`)

// rehearsalRoutes are those that the rehearsal of the alerts calls.
var rehearsalRoutes = []string{"/-/failover", "/v1/stats"}

// scrape reads the nodes' metrics until ctx ends. A node that is down keeps its last counts.
func (r *requests) scrape(ctx context.Context, machines []local.Machine) {
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DisableCompression: true}, Timeout: scrapeTimeout}
	byNode := make([][]requestCount, len(machines))
	for {
		for i, m := range machines {
			if counts, err := scrapeNode(ctx, client, m); err == nil {
				byNode[i] = counts
			}
		}
		r.latest.Store(new(slices.Concat(byNode...)))
		select {
		case <-ctx.Done():
			return
		case <-time.After(scrapeEvery):
		}
	}
}

func scrapeNode(ctx context.Context, client *http.Client, m local.Machine) (counts []requestCount, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+m.Metrics+"/metrics", http.NoBody)
	if err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	for _, series := range requestSeries.FindAllStringSubmatch(string(text), -1) {
		count, err := strconv.ParseFloat(series[4], 64)
		if err == nil && !slices.Contains(rehearsalRoutes, series[2]) {
			counts = append(counts, requestCount{m.Name, series[1] + " " + series[2], series[3], count})
		}
	}
	return counts, err
}

func (r *requests) counts() []requestCount {
	if latest := r.latest.Load(); latest != nil {
		return *latest
	}
	return nil
}
