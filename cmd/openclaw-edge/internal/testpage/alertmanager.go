package testpage

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"go.yaml.in/yaml/v4"
)

const (
	callTimeout = 30 * time.Second
	maxResponse = 64 << 20 // bytes

	pager, forWarnings = "page", "tell" // receivers of the shipped config
)

// alertmanager is a client of its API v2.
type alertmanager struct{ url *url.URL }

func newAlertmanager(address string) (*alertmanager, error) {
	if !strings.Contains(address, "://") {
		address = "http://" + address
	}
	parsed, err := url.Parse(address)
	if err != nil || parsed.Host == "" {
		return nil, errors.New("the address of Alertmanager must be a URL or HOST:PORT, such as monitor.example:9093")
	}
	return &alertmanager{parsed}, nil
}

// call is a POST if there is a body.
func (a *alertmanager) call(ctx context.Context, path string, query url.Values, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	target := a.url.JoinPath(path)
	target.RawQuery = query.Encode()
	method := http.MethodGet
	if body != nil {
		method = http.MethodPost
	}
	request, err := http.NewRequestWithContext(ctx, method, target.String(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, fmt.Errorf("cannot reach Alertmanager, whose usual port is 9093: %w", err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxResponse))
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s %s: %s: %.200q", method, target.Redacted(), response.Status, bytes.TrimSpace(text))
	}
	return text, err
}

func (a *alertmanager) get(ctx context.Context, path string, query url.Values, into any) error {
	text, err := a.call(ctx, path, query, nil)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}

func (a *alertmanager) post(ctx context.Context, alert map[string]any) error {
	body, err := json.Marshal([]any{alert})
	if err == nil {
		_, err = a.call(ctx, "api/v2/alerts", nil, body)
	}
	return err
}

type receiver struct{ Name string }

type alert struct {
	UpdatedAt time.Time
	Receivers []receiver
	Status    struct{ SilencedBy, InhibitedBy []string }
}

// alerts returns the active alerts that have a label.
func (a *alertmanager) alerts(ctx context.Context, name, value string) (found []alert, err error) {
	err = a.get(ctx, "api/v2/alerts", url.Values{"filter": {fmt.Sprintf("%s=%q", name, value)}}, &found)
	return found, err
}

// integration is one destination of a receiver.
type integration struct {
	receiver string
	kind     string // as in the metrics, such as pagerduty
	address  string // a channel or an email address, if it has one
}

func (i integration) String() string {
	return strings.TrimSpace(fmt.Sprintf("receiver %s, %s %s", i.receiver, i.kind, i.address))
}

// integrations reads those of the receivers from the config that Alertmanager has loaded. It fails
// if there are none, or if they are those for warnings.
func (a *alertmanager) integrations(ctx context.Context, receivers []receiver) (all []integration, err error) {
	var status struct{ Config struct{ Original string } }
	if err := a.get(ctx, "api/v2/status", nil, &status); err != nil {
		return nil, err
	}
	var config struct {
		Receivers []struct {
			Name    string
			Configs map[string][]struct{ Channel, To string } `yaml:",inline"`
		}
	}
	if err := yaml.Unmarshal([]byte(status.Config.Original), &config); err != nil {
		return nil, fmt.Errorf("cannot read Alertmanager's config: %w", err)
	}
	var names []string
	for _, r := range receivers {
		names = append(names, r.Name)
	}
	for _, r := range config.Receivers {
		if !slices.Contains(names, r.Name) {
			if r.Name == pager && slices.Contains(names, forWarnings) {
				return nil, fmt.Errorf("the alert has gone to the receiver %s, like a warning, and not to %s; check the routes", forWarnings, pager)
			}
			continue
		}
		for _, key := range slices.Sorted(maps.Keys(r.Configs)) {
			for _, c := range r.Configs[key] {
				all = append(all, integration{r.Name, strings.TrimSuffix(key, "_configs"), cmp.Or(c.Channel, c.To)})
			}
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("the page reaches nobody, because its receiver %s has no integration", strings.Join(names, ", "))
	}
	return all, nil
}

// requests counts the attempts to notify through one kind of integration.
type requests struct{ total, failed float64 }

func (a *alertmanager) requests(ctx context.Context) (map[string]requests, error) {
	text, err := a.call(ctx, "metrics", nil, nil)
	if err != nil {
		return nil, err
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, _ := parser.TextToMetricFamilies(bytes.NewReader(text)) // another program's response lacks the next metric too
	if families["alertmanager_build_info"] == nil {
		return nil, fmt.Errorf("%s is not an Alertmanager, whose usual port is 9093", a.url.Redacted())
	}
	byKind := func(name string) map[string]float64 {
		sums := map[string]float64{}
		for _, metric := range families[name].GetMetric() {
			for _, label := range metric.GetLabel() {
				if label.GetName() == "integration" {
					sums[label.GetValue()] += metric.GetCounter().GetValue()
				}
			}
		}
		return sums
	}
	all, failed := map[string]requests{}, byKind("alertmanager_notification_requests_failed_total")
	for kind, total := range byKind("alertmanager_notification_requests_total") {
		all[kind] = requests{total, failed[kind]}
	}
	return all, nil
}
