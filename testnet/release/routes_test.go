package release_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/process"
)

var (
	digits = regexp.MustCompile(`\d+`)

	// Optional parameters of RateLimit-Policy and RateLimit.
	quotaUnit   = regexp.MustCompile(`;qu="[^"]*"`)
	waitingTime = regexp.MustCompile(`;[wt]=N`)

	// The headers that API clients read. The web page sends further ones for browsers.
	readHeaders = regexp.MustCompile("^(Allow|Content-Type|Retry-After|(X-)?Ratelimit.*)$")
)

// answers sends the request in the heading of each section, in order, and describes the response:
// its status, its headers, and its fields with their types. {id} stands for the last reservation,
// and \n for a line break. A heading may end in " | HEADER: VALUE".
func answers(t *testing.T, n *process.Node, requests []section) (all []section) {
	var reserved struct{ ID string }
	for _, request := range requests {
		call, sent, _ := strings.Cut(request.head, " | ")
		header := http.Header{}
		if name, value, ok := strings.Cut(sent, ": "); ok {
			header.Set(name, value)
		}
		answer, text, err := askWith(n, strings.NewReplacer("{id}", reserved.ID, `\n`, "\n").Replace(call), header)
		if err != nil {
			t.Fatal(err)
		}
		var lines []string
		for name, values := range answer.Header {
			if readHeaders.MatchString(name) {
				value := digits.ReplaceAllString(quotaUnit.ReplaceAllString(values[0], ""), "N")
				lines = append(lines, name+": "+strings.Replace(value, `";a=N;w=N;r=`, `";r=`, 1)) // ignore the parameters a and w, which are additions
				// A release may have omitted the waiting time, and adding it is compatible.
				if name == "Ratelimit" {
					lines = append(lines, name+": "+waitingTime.ReplaceAllString(value, ""))
				}
			}
		}
		var body any
		if json.Unmarshal(text, &body) == nil {
			lines = append(lines, fields("", body)...)
			if strings.Contains(request.head, "/v1/reserve/") || strings.Contains(request.head, "/v1/renew/") {
				json.Unmarshal(text, &reserved)
			}
		}
		slices.Sort(lines)
		lines = append([]string{fmt.Sprint("status ", answer.StatusCode)}, slices.Compact(lines)...)
		all = append(all, section{request.head, lines})
	}
	return all
}

// fields lists the path and the type of everything in a JSON value.
func fields(path string, value any) (all []string) {
	switch value := value.(type) {
	case map[string]any:
		for name, field := range value {
			all = append(all, fields(path+"."+name, field)...)
		}
	case []any:
		all = append(all, path+"[]")
		for _, element := range value {
			all = append(all, fields(path+"[]", element)...)
		}
	case float64:
		all = append(all, path+" number")
	case nil:
		all = append(all, path+" null")
	default: // string or bool
		all = append(all, fmt.Sprintf("%s %T", path, value))
	}
	return all
}
