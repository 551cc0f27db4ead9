package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
)

// A call's parameters may be in the query, in a form, or in a JSON object:
//
//	?cost=50&org=acme     cost=50&org=acme     {"cost": 50, "org": "acme"}

// readQueryArgs reads the parameters in the query.
func readQueryArgs(r *http.Request) (decision.Args, error) { return appendQueryArgs(nil, r) }

func appendQueryArgs(args decision.Args, r *http.Request) (decision.Args, error) {
	err := eachFormField(r.URL.RawQuery, func(f field) error {
		if f.invalid != nil {
			return unreadable(f.invalid, badQuery)
		}
		return args.Add(f.name, f.value)
	})
	return args, err
}

// readParams reads the query and the body, and rejects whatever it cannot read.
func readParams(w http.ResponseWriter, r *http.Request) (decision.Args, error) {
	return readParamsWith(w, r, "")
}

// readParamsWith is like readParams, but keeps the value of one body field as raw JSON text. The
// parameter nested names that field.
func readParamsWith(w http.ResponseWriter, r *http.Request, nested string) (decision.Args, error) {
	return paramsOf(r, receive(w, r, nil), nested)
}

// paramsOf is readParamsWith for a body that has been received.
func paramsOf(r *http.Request, body received, nested string) (decision.Args, error) {
	args, err := readQueryArgs(r)
	if err != nil || r.ContentLength == 0 {
		return args, err
	}
	if body.err != nil {
		return nil, body.err
	}
	err = eachBodyField(body.contentType, body.data, func(f field) error {
		if f.raw != nil && nested != "" && strings.EqualFold(f.name, nested) {
			return args.Add(f.name, string(f.raw))
		}
		if f.invalid != nil {
			return unreadable(f.invalid, badBody)
		}
		return args.Add(f.name, f.value)
	})
	return args, err
}

// splitKnown separates the known parameters from the names of the others.
func splitKnown(args decision.Args, names []string) (known decision.Args, others []string) {
	for _, a := range args {
		if decision.HasName(names, a.Name) {
			known = append(known, a)
		} else {
			others = append(others, a.Name)
		}
	}
	return known, others
}

// word is a JSON string or number, decoded to its text.
type word string

func (w *word) UnmarshalJSON(b []byte) error {
	if b[0] == '"' {
		return json.Unmarshal(b, (*string)(w))
	}
	var n json.Number
	if err := json.Unmarshal(b, &n); err != nil || n == "" {
		return fmt.Errorf("%.64s must be a string or a number", api.Redact(string(b)))
	}
	*w = word(plainNumber(n.String()))
	return nil
}

// readQuery parses the query string. example shows a valid query in the error message.
func readQuery(r *http.Request, example string) (url.Values, error) {
	query, err := url.ParseQuery(r.URL.RawQuery)
	return query, unreadable(err, "invalid query string (%v); expected parameters such as "+example)
}

// readBool reads true or false from the query.
func readBool(r *http.Request, name string) (value, given bool, err error) {
	query, err := readQuery(r, "?"+name+"=true")
	if err != nil || !query.Has(name) {
		return false, false, err
	}
	text := strings.Join(query[name], ",") // a repeated parameter becomes invalid
	if text != "true" && text != "false" {
		err = api.Refuse("invalid boolean; use ?%s=true or ?%s=false", name, name)
	}
	return text == "true", true, err
}

// readCount reads the named query parameter, an integer in the range [1, most]. The argument
// without is the default, which it returns if the parameter is absent.
func readCount(r *http.Request, name string, without, most int) (int, error) {
	query, err := readQuery(r, "?"+name+"="+strconv.Itoa(without))
	if err != nil || !query.Has(name) {
		return without, err
	}
	n, err := strconv.Atoi(query.Get(name))
	if err != nil || n < 1 || n > most {
		return 0, api.Refuse("%s must be a single integer from 1 to %d", name, most)
	}
	return n, nil
}

// unreadable turns a parsing error into a 400 response, whose message is err in the given format.
// If err is nil, an *api.Refusal or an *http.MaxBytesError, it is returned unchanged.
func unreadable(err error, format string) error {
	if err == nil || errors.As(err, new(*api.Refusal)) || errors.As(err, new(*http.MaxBytesError)) {
		return err
	}
	return api.Refuse(format, err)
}

// plainNumber rewrites a whole number as plain digits, and returns any other text unchanged.
// Languages without an integer type send 50.0 or 5e+06.
func plainNumber(text string) string {
	if f, err := strconv.ParseFloat(text, 64); err == nil && f == math.Trunc(f) && math.Abs(f) < 1<<53 {
		return strconv.FormatFloat(f, 'f', -1, 64)
	}
	return text
}
