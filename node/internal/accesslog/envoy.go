package accesslog

import (
	"errors"
	"slices"
	"strings"
)

// envoyRecord is a line in the default text format of Envoy, or of Istio, which adds the fields in
// parentheses.
//
//	[TIME] "REQUEST" STATUS FLAGS (DETAILS DETAILS "FAILURE") RECEIVED SENT DURATION UPSTREAM-TIME
//	"X-FORWARDED-FOR" "USER-AGENT" "REQUEST-ID" "AUTHORITY" "UPSTREAM" (CLUSTER LOCAL LOCAL PEER SERVER-NAME ROUTE)
//
// Envoy escapes nothing, so a client can imitate the separators. A line is rejected if that allows
// a second reading of its status or address.
type envoyRecord struct {
	times      timeParser
	time, rest string // rest follows the quote that opens the request

	quoted []string // from X-FORWARDED-FOR to UPSTREAM
}

const envoyQuoted = 5

// set splits what follows the bracket that opens a line's time, and reports whether the line has
// this format.
func (e *envoyRecord) set(after string) (ok bool) {
	e.time, e.rest, ok = strings.Cut(after, `] "`)
	return ok && len(e.time) > len("2006-01-02T") && !strings.Contains(e.time, " ") && e.time[len("2006-01-02")] == 'T'
}

func (e *envoyRecord) request() (r request, err error) {
	at, ok := e.times.parse(e.time)
	if !ok {
		return r, errTime
	}
	end, err := findOnly(e.rest, func(text string) bool {
		_, ok := cutEnvoyNumbers(text)
		return ok
	})
	if err != nil {
		return r, err
	}
	r.time = at
	r.status, _ = cutWord(e.rest[end+2:])
	rest, _ := cutEnvoyNumbers(e.rest[end+2:])
	if r.address, err = e.setQuoted(rest); err != nil {
		return r, err
	}
	r.host = stated(e.quoted[len(e.quoted)-2])
	if r.method, r.target, ok = splitRequestLine(e.rest[:end]); !ok {
		return r, errNoRequest
	}
	return r, nil
}

// setQuoted splits the end of a line, and returns the address. Envoy's format has no peer, but an
// edge proxy appends it to X-Forwarded-For.
func (e *envoyRecord) setQuoted(text string) (address string, err error) {
	end, err := findOnly(text, func(rest string) bool { return istioPeer(rest) != "" })
	switch {
	case err == nil:
		address = istioPeer(text[end+2:])
	case errors.Is(err, errAmbiguous):
		return "", err
	default:
		end = max(0, strings.LastIndexByte(text, '"'))
	}
	e.quoted = slices.AppendSeq(e.quoted[:0], strings.SplitSeq(text[:end], `" "`))
	extra := len(e.quoted) - envoyQuoted
	if extra < 0 {
		return "", errFormat
	}
	if slices.ContainsFunc(e.quoted[1:1+extra], endsWithAddress) { // X-Forwarded-For may end at any of these
		return "", errAmbiguous
	}
	if address == "" {
		address = e.quoted[0]
	}
	return address, nil
}

func (e *envoyRecord) header(name string) Header {
	switch name {
	case "X-Forwarded-For":
		return headerOf(e.quoted[0])
	case "User-Agent":
		return headerOf(strings.Join(e.quoted[1:len(e.quoted)-3], `" "`))
	case "X-Request-Id":
		return headerOf(e.quoted[len(e.quoted)-3])
	}
	return Header{}
}

// findOnly returns the index of the only closing quote in text whose remainder, after a space, matches.
func findOnly(text string, matches func(rest string) bool) (int, error) {
	const lookahead = 1024 // keeps the time linear
	found := -1
	for at := 0; ; {
		i := strings.Index(text[at:], `" `)
		switch {
		case i < 0 && found < 0:
			return 0, errFormat
		case i < 0:
			return found, nil
		}
		at += i + 2
		if !matches(text[at:min(len(text), at+lookahead)]) {
			continue
		}
		if found >= 0 {
			return 0, errAmbiguous
		}
		found = at - 2
	}
}

// cutEnvoyNumbers skips from STATUS to the start of X-FORWARDED-FOR.
func cutEnvoyNumbers(text string) (rest string, ok bool) {
	status, rest := cutWord(text)
	if !isDigits(status) {
		return "", false
	}
	flags, rest := cutWord(rest)
	if isDigits(flags) {
		return "", false
	}
	if received, _ := cutWord(rest); !isDigits(received) { // Istio
		_, rest, _ = strings.Cut(skipWords(rest, 2), `" `)
	}
	for range 4 {
		var number string
		if number, rest = cutWord(rest); number != "-" && !isDigits(number) {
			return "", false
		}
	}
	return strings.CutPrefix(rest, `"`)
}

// istioPeer returns PEER if text starts with CLUSTER, or else "".
func istioPeer(text string) string {
	if strings.HasPrefix(text, `"`) {
		return ""
	}
	local, rest := cutWord(skipWords(text, 2))
	peer, _ := cutWord(rest)
	if peer == "" || !isAddress(peer) || !isAddress(local) {
		return ""
	}
	return peer
}
