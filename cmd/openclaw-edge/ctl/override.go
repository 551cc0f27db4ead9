package ctl

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
)

type planOverrideCmd struct {
	customerArg
	Numbers []string `arg:"" name:"limit=value" complete:"limits" help:"LIMIT=CAPACITY, LIMIT.refill_rate=RATE, or LIMIT=none to remove the override."`
	For     *string  `placeholder:"DURATION" help:"End the overrides after this long, such as 30m, 24h or 7d."`
	Until   *string  `placeholder:"TIME" help:"End the overrides at this time, such as 2030-01-31T18:00:00Z."`
	replaceFlag
	confirmFlag
}

func (*planOverrideCmd) Help() string {
	return `An override takes precedence over the customer's plan. It replaces any earlier override of the same limit, so set the capacity and the rate
in one command. Overrides of other limits are kept. A capacity of 0 allows only top-ups, and "unlimited" counts usage without ever denying it.

Without --for or --until, an override lasts until you remove it. When it expires, the plan or the default applies, and not an earlier override.
So a temporary override replaces one that lasts longer only with --replace.`
}

func (*planOverrideCmd) Examples() string {
	return `openclaw-edge plan override org=acme daily=250000
openclaw-edge plan override org=acme daily=250000 --for 7d
openclaw-edge plan override org=acme burst=200 burst.refill_rate=100/s
openclaw-edge plan override org=acme daily=unlimited
openclaw-edge plan override org=acme daily=none`
}

func (c *planOverrideCmd) Run(s *session) error {
	s.confirm = c.Confirm
	overrides, err := parseOverrides(c.Numbers)
	if err == nil {
		err = c.addExpiry(overrides)
	}
	if err != nil {
		return usageError{err}
	}
	body, err := json.Marshal(map[string]any{"overrides": overrides})
	if err != nil {
		return err
	}
	return c.send(s, request{method: "PUT", path: c.addTo(c.path()), header: http.Header{"Content-Type": {"application/json"}}, body: bytes.NewReader(body)})
}

// addExpiry adds --for or --until to each override that is set.
func (c *planOverrideCmd) addExpiry(overrides map[string]map[string]any) error {
	field, value := "for", c.For
	switch {
	case c.For != nil && c.Until != nil:
		return errors.New("--for and --until are mutually exclusive; use only one of them")
	case c.Until != nil:
		field, value = "until", c.Until
	case c.For == nil:
		return nil
	}
	for limit, fields := range overrides {
		if fields == nil {
			return fmt.Errorf("--%s does not apply to %s=none; remove that override in a separate command", field, name(limit))
		}
		fields[field] = *value
	}
	return nil
}

// parseOverrides returns the fields of each limit's override. A nil map, which is null in JSON,
// removes one.
func parseOverrides(words []string) (map[string]map[string]any, error) {
	all := map[string]map[string]any{}
	for _, word := range words {
		limit, text, _ := strings.Cut(word, "=")
		limit, isRate := strings.CutSuffix(limit, ".refill_rate")
		field, value := "refill_rate", any(text)
		capacity, err := strconv.ParseUint(text, 10, 63)
		remove := !isRate && text == "none"
		if !isRate {
			limit = strings.TrimSuffix(limit, ".capacity")
			field = "capacity"
			value = capacity
			if text == "unlimited" {
				value, err = text, nil
			}
		}
		fields, named := all[limit]
		invalidCapacity := !isRate && !remove && err != nil
		switch {
		case limit == "" || text == "" || invalidCapacity:
			return nil, fmt.Errorf("invalid override %q: expected LIMIT=CAPACITY, LIMIT.refill_rate=RATE, or LIMIT=none to remove an override", api.Redact(word))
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

// overridesText lists a customer's overrides as "plan override" takes them, each followed by its
// expiry.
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
		if o.Until != nil {
			words = append(words, "(until "+o.Until.Format(time.RFC3339)+")")
		}
	}
	return strings.Join(words, " ")
}
