package monitoring

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"
)

const (
	routesFile     = "alertmanager/alertmanager.yml"
	failoverPrefix = "failover-" // of a receiver's name; the node's name follows
)

type object = map[string]any

type receiver struct {
	Name      string   `yaml:"name"`
	PagerDuty []object `yaml:"pagerduty_configs,omitempty"`
	Slack     []object `yaml:"slack_configs,omitempty"`
	Webhooks  []object `yaml:"webhook_configs,omitempty"`
}

// localRoutes rewrites the shipped Alertmanager configuration for the given nodes and the inbox.
// What these types have no field for is dropped: the global addresses and secrets, email, and any
// other integration. So is the route for other alerts than ours.
func localRoutes(shipped []byte, c Config, inboxURL string) ([]byte, error) {
	var file struct {
		Templates    []string   `yaml:"templates"`
		Route        object     `yaml:"route"`
		InhibitRules []object   `yaml:"inhibit_rules"`
		Receivers    []receiver `yaml:"receivers"`
	}
	if err := yaml.Unmarshal(shipped, &file); err != nil {
		return nil, err
	}
	routes, _ := file.Route["routes"].([]any)
	if len(routes) == 0 {
		return nil, errors.New("the root route has no children")
	}
	ours, _ := routes[0].(object)
	file.Route["routes"] = []object{ours}
	if err := routeFailover(ours, slices.Sorted(maps.Keys(c.Nodes))); err != nil {
		return nil, err
	}
	file.Receivers = slices.DeleteFunc(file.Receivers, func(r receiver) bool { return strings.HasPrefix(r.Name, failoverPrefix) })
	for i, r := range file.Receivers {
		file.Receivers[i] = r.redirected(inboxURL)
	}
	for name, url := range c.Nodes {
		hook := object{"url": url + "/-/failover", "http_config": object{"authorization": object{"credentials": c.Token}}}
		file.Receivers = append(file.Receivers, receiver{Name: failoverPrefix + name, Webhooks: []object{hook}})
	}
	if c.Webhook != "" {
		for i, r := range file.Receivers {
			file.Receivers[i].Webhooks = append(file.Receivers[i].Webhooks, object{"url": c.Webhook + "/" + r.Name})
		}
	}
	return yaml.Marshal(file)
}

// redirected returns a receiver that sends r's PagerDuty events to the inbox, or else its Slack
// messages.
func (r receiver) redirected(inboxURL string) receiver {
	with := func(shipped, settings object) []object {
		o := maps.Clone(shipped)
		maps.DeleteFunc(o, func(key string, _ any) bool { return key == "http_config" || strings.HasSuffix(key, "_file") })
		maps.Copy(o, settings)
		return []object{o}
	}
	local := receiver{Name: r.Name}
	switch {
	case len(r.PagerDuty) > 0:
		local.PagerDuty = with(r.PagerDuty[0], object{"url": inboxURL + "/pagerduty", "routing_key": "testnet"})
	case len(r.Slack) > 0:
		local.Slack = with(r.Slack[0], object{"api_url": inboxURL + "/slack"})
	}
	return local
}

// routeFailover replaces the failover routes of the example nodes with a copy of the first one for
// each node.
func routeFailover(parent object, nodes []string) error {
	exampleNode := func(route any) (name string, ok bool) {
		fields, _ := route.(object)
		to, _ := fields["receiver"].(string)
		return strings.CutPrefix(to, failoverPrefix)
	}
	isFailover := func(route any) bool {
		_, ok := exampleNode(route)
		return ok
	}
	routes, _ := parent["routes"].([]any)
	first := slices.IndexFunc(routes, isFailover)
	if first < 0 {
		return errors.New("no route leads to a failover receiver")
	}
	example, _ := exampleNode(routes[first])
	text, err := json.Marshal(routes[first])
	if err != nil {
		return err
	}
	copies := make([]any, len(nodes))
	for i, name := range nodes {
		if err := json.Unmarshal([]byte(strings.ReplaceAll(string(text), example, name)), &copies[i]); err != nil {
			return err
		}
	}
	parent["routes"] = slices.Insert(slices.DeleteFunc(routes, isFailover), first, copies...)
	return nil
}
