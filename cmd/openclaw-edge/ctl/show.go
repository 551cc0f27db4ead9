package ctl

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"

	"github.com/openclaw/edge/node/api"
)

// ask calls the node, and reads its response into v. With -o json the response is shown as it is, errors too.
func (s *session) ask(method, path string, v any) (status int, err error) {
	status, body, err := s.call(method, path)
	return s.decode(status, body, err, v)
}

// decode is the second half of ask. It takes the results of do.
func (s *session) decode(status int, body []byte, err error, v any) (int, error) {
	if err != nil {
		var p *problem
		if s.json && errors.As(err, &p) {
			s.raw(p.body)
		}
		return 0, err
	}
	if status == http.StatusNoContent {
		return status, nil
	}
	if s.json {
		s.raw(body)
		_ = json.Unmarshal(body, v) // for warnings and cursors; a response that cannot be read has been shown all the same
		return status, nil
	}
	return status, s.unmarshal(body, v)
}

func (s *session) unmarshal(body []byte, v any) error {
	if err := json.Unmarshal(body, v); err != nil {
		return fmt.Errorf("cannot parse the response from %s: %w; use -o json to see it", s.base, err)
	}
	return nil
}

func (s *session) raw(body []byte) {
	fmt.Fprintln(s.out, strings.TrimRight(string(body), "\n"))
}

// say writes for people: nothing with -o json.
func (s *session) say(format string, args ...any) {
	if !s.json {
		fmt.Fprintf(s.out, format+"\n", args...)
	}
}

// note is say for standard error, where it does not disturb scripts that read the result.
func (s *session) note(format string, args ...any) {
	if !s.json {
		fmt.Fprintf(s.errs, format+"\n", args...)
	}
}

// sayNodes says how many nodes have confirmed a write.
func (s *session) sayNodes(nodes int) {
	if nodes > 0 {
		s.note("confirmed by %s", Plural(nodes, "node"))
	}
}

// warn writes to standard error, also with -o json.
func (s *session) warn(format string, args ...any) {
	fmt.Fprintf(s.errs, "openclaw-edge: warning: "+format+"\n", args...)
}

// warnReadAs warns if a response says that a value was read as a secret, although it may be a hash.
func (s *session) warnReadAs(readAs string) {
	if readAs != "" {
		s.warn("the hex digits match no known customer, and were read as the secret key; if they are a hash, write sha256:HASH")
	}
}

const columnGap = 2

// table writes rows under a header, in columns.
func table(w io.Writer, header string, rows [][]string) {
	t := tabwriter.NewWriter(w, 0, 0, columnGap, ' ', 0)
	fmt.Fprintln(t, strings.ReplaceAll(header, "|", "\t"))
	for _, row := range rows {
		fmt.Fprintln(t, strings.Join(row, "\t"))
	}
	t.Flush()
}

// name is a key, a subject or another name that strangers choose: quoted if it could do something
// to the terminal, or be taken for two.
func name(key string) string {
	odd := func(r rune) bool {
		return !unicode.IsGraphic(r) || unicode.IsSpace(r) || r == '"' || r == unicode.ReplacementChar
	}
	if key == "" || strings.ContainsFunc(key, odd) {
		return strconv.Quote(key)
	}
	return key
}

// bucketName is a bucket in one word. Keys for which a node has no memory share the one without a
// name.
func bucketName(limit, key string) string {
	if key == "" {
		return limit + " (shared by keys beyond max_buckets)"
	}
	return limit + "/" + name(key)
}

// shortened is a name for a table, whose other lines should stay readable. -o json has all of it.
func shortened(name string) string {
	const most = 60
	if letters := []rune(name); len(letters) > most {
		return string(letters[:most-9]) + "…" + string(letters[len(letters)-8:])
	}
	return name
}

// number formats f with at most three decimals. It adds 0, as -0 would be written with its sign.
func number(f float64) string {
	if whole := int32(f); float64(whole) == f { // several times faster, and an export has millions
		return strconv.Itoa(int(whole))
	}
	return strconv.FormatFloat(math.Round(f*1000)/1000+0, 'f', -1, 64)
}

// rate is a refill rate, by the second, minute, hour or day: the first that makes it a short number
// of one or more.
func rate(perSecond float64) string {
	units := []struct {
		name    string
		seconds float64
	}{{"s", 1}, {"min", 60}, {"h", 3600}, {"day", 86400}}
	for _, u := range units {
		n := perSecond * u.seconds
		if tenths := math.Round(n * 10); n >= 1 && math.Abs(n*10-tenths) < 1e-6*tenths {
			return number(n) + "/" + u.name
		}
	}
	return strconv.FormatFloat(perSecond, 'g', 3, 64) + "/s"
}

// span is a time for people: 3 digits at most, but whole seconds from ten on.
func span(ms float64) string {
	d := time.Duration(ms * float64(time.Millisecond))
	switch {
	case d.Abs() >= 10*time.Second:
		return d.Round(time.Second).String()
	case d.Abs() >= time.Second:
		return d.Round(10 * time.Millisecond).String()
	}
	return number(math.Round(ms*10)/10) + "ms"
}

// Plural is 1 limit, or 2 limits.
func Plural(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return strconv.Itoa(n) + " " + what + "s"
}

// refills is when what was used comes back.
func refills(perSecond float64, q *api.Quota) string {
	if q.Sliding {
		return "sliding window of " + windowLength(q.Window)
	}
	if q.Window == "lifetime" {
		return "never resets"
	}
	if q.ResetsAt == nil && perSecond == 0 {
		return "concurrency limit"
	}
	if q.ResetsAt == nil {
		return "refills " + rate(perSecond)
	}
	return "resets at " + q.ResetsAt.Local().Format(time.RFC3339)
}

// windowLength returns "1 minute" for the window minute, and a duration such as 15m unchanged.
func windowLength(window string) string {
	if strings.ContainsAny(window, "0123456789") {
		return window
	}
	return "1 " + window
}
