package httpapi

import (
	"cmp"
	"errors"
	"math"
	"net/http"
	"net/url"
	"slices"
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
	return appendParams(nil, r, receive(w, r, nil))
}

// appendParams is like readParams for a body that has been received.
func appendParams(args decision.Args, r *http.Request, body received) (decision.Args, error) {
	args, err := appendQueryArgs(args, r)
	if err != nil || r.ContentLength == 0 {
		return args, err
	}
	return body.appendArgs(args, "")
}

// appendArgs appends the fields of the body. It keeps the value of the field nested as raw JSON text.
func (body received) appendArgs(args decision.Args, nested string) (decision.Args, error) {
	if body.err != nil {
		return nil, body.err
	}
	err := eachBodyField(body.contentType, body.data, func(f field) error {
		if f.raw != nil && nested != "" && strings.EqualFold(f.name, nested) {
			return args.Add(f.name, string(f.raw))
		}
		if f.invalid != nil && f.raw != nil {
			return valueError{f.name, unreadable(f.invalid, badBody)}
		}
		if f.invalid != nil {
			return unreadable(f.invalid, badBody)
		}
		return args.Add(f.name, f.value)
	})
	return args, err
}

// valueError says that the value of a JSON field is neither a string nor a number.
type valueError struct {
	name string
	err  error
}

func (e valueError) Error() string { return e.err.Error() }
func (e valueError) Unwrap() error { return e.err }

// nameFirst returns err, unless that is about the value of a field whose name checkName rejects.
// Correcting that value would not help.
func nameFirst(err error, checkName func(string) error) error {
	if invalid, ok := errors.AsType[valueError](err); ok {
		return cmp.Or(checkName(invalid.name), err)
	}
	return err
}

// onlyQuery rejects a query with other parameters than the named ones.
func onlyQuery(r *http.Request, names ...string) error {
	args, err := readQueryArgs(r)
	if err = cmp.Or(err, args.Only("parameter", names)); err != nil {
		return err
	}
	for _, a := range args {
		if !slices.Contains(names, a.Name) {
			return api.Refuse("%s: write the name of this parameter in lower case", a.Name)
		}
	}
	return nil
}

// withQuery returns a handler that accepts only the named parameters, in the query, and no body.
func withQuery(next handler, names ...string) handler {
	return func(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
		if err := cmp.Or(onlyQuery(r, names...), noBody(w, r)); err != nil {
			return 0, err
		}
		return next(w, r, rest)
	}
}

// noBody rejects a body that has any field.
func noBody(w http.ResponseWriter, r *http.Request) error {
	body := receive(w, r, nil)
	return cmp.Or(body.err, eachBodyField(body.contentType, body.data, func(f field) error {
		return api.Refuse("%.64s: this request does not accept a body; remove it, and send parameters in the query", api.Redact(f.name))
	}))
}

// word is a JSON string or number, decoded to its text.
type word string

func (w *word) UnmarshalJSON(b []byte) error {
	text, err := readWord(b)
	*w = word(text)
	return err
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
	return parseCount(name, query.Get(name), most)
}

func parseCount(name, text string, most int) (int, error) {
	n, err := strconv.Atoi(text)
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
