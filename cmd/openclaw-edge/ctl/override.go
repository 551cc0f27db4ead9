package ctl

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/openclaw/edge/node/api"
)

type planOverrideCmd struct {
	customerArg
	Numbers []string `arg:"" name:"limit=value" complete:"limits" help:"LIMIT=CAPACITY, LIMIT.refill_rate=RATE, or LIMIT=none to remove the override."`
}

func (*planOverrideCmd) Help() string {
	return `An override takes precedence over the customer's plan. It replaces any earlier override of the same limit, so set the capacity and the rate
in one command. Overrides of other limits are kept. A capacity of 0 allows only top-ups, and "unlimited" counts usage without ever denying it.`
}

func (*planOverrideCmd) Examples() string {
	return `openclaw-edge plan override org=acme daily=250000
openclaw-edge plan override org=acme burst=200 burst.refill_rate=100/s
openclaw-edge plan override org=acme daily=unlimited
openclaw-edge plan override org=acme daily=none`
}

func (c *planOverrideCmd) Run(s *session) error {
	overrides, err := parseOverrides(c.Numbers)
	if err != nil {
		return usageError{err}
	}
	body, err := json.Marshal(map[string]any{"overrides": overrides})
	if err != nil {
		return err
	}
	return c.send(s, request{method: "PUT", path: c.path(), header: http.Header{"Content-Type": {"application/json"}}, body: bytes.NewReader(body)})
}

// parseOverrides returns the fields of each limit's override. A nil map, which is null in JSON, removes one.
func parseOverrides(words []string) (map[string]map[string]any, error) {
	all := map[string]map[string]any{}
	for _, word := range words {
		limit, text, _ := strings.Cut(word, "=")
		limit, isRate := strings.CutSuffix(limit, ".refill_rate")
		field, value := "refill_rate", any(text)
		capacity, err := strconv.ParseUint(text, 10, 63)
		remove := !isRate && text == "none"
		if !isRate {
			limit, field, value = strings.TrimSuffix(limit, ".capacity"), "capacity", capacity
			if text == "unlimited" {
				value, err = text, nil
			}
		}
		fields, named := all[limit]
		switch {
		case limit == "" || text == "" || !isRate && !remove && err != nil:
			return nil, fmt.Errorf("invalid override %q: expected LIMIT=CAPACITY, LIMIT.refill_rate=RATE, or LIMIT=none to remove an override", word)
		case named && (remove || fields == nil || fields[field] != nil):
			return nil, fmt.Errorf("%s is given twice", name(limit))
		case remove:
			all[limit] = nil
		case named:
			fields[field] = value
		default:
			all[limit] = map[string]any{field: value}
		}
	}
	return all, nil
}

// overridesText lists a customer's overrides as "plan override" takes them.
func overridesText(c *api.Customer) string {
	var words []string
	for _, o := range c.Overrides {
		if o.Unlimited {
			words = append(words, name(o.Limit)+"=unlimited")
		} else if o.Capacity > 0 || o.ZeroCapacity {
			words = append(words, name(o.Limit)+"="+number(o.Capacity))
		}
		if o.RefillRate > 0 {
			words = append(words, name(o.Limit)+".refill_rate="+rate(o.RefillRate))
		}
	}
	return strings.Join(words, " ")
}
