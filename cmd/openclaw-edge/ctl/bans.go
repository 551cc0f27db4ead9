package ctl

import (
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/openclaw/edge/node/api"
)

type bansCmd denialsCmd // the same filters

func (*bansCmd) Help() string {
	return `Lists the keys that have used up a limit with count_when or are locked out, the longest first. UNTIL is when that limit would tell a request to retry. "lockout pending" means that it includes a lockout that the key's next request starts.

To lift a ban, paste its LIMIT and KEY after "openclaw-edge reset". Keys are quoted for the shell.`
}

func (*bansCmd) Examples() string {
	return `openclaw-edge bans
openclaw-edge bans --limit site --key 203.0.113.0/24 -o json`
}

func (c *bansCmd) Run(s *session) error {
	query := url.Values{"limit": {c.Limit}, "key": c.Key, "n": {strconv.Itoa(c.N)}}
	var all api.Bans
	if _, err := s.ask("GET", "/v1/bans?"+query.Encode(), &all); err != nil {
		return s.meant(err, c.Limit, s.limitNames)
	}
	switch {
	case s.json:
	case all.Total > 0:
		var rows [][]string
		for _, ban := range all.Bans {
			rows = append(rows, banRow(ban))
		}
		table(s.out, "LIMIT|KEY|STATE|UNTIL (UTC)", rows)
	case c.Limit != "" || len(c.Key) > 0:
		s.say("No ban or lockout matches.")
	default:
		s.say("Nobody is banned or locked out.")
	}
	if all.Total > len(all.Bans) {
		s.say("\nOnly %d of %d are listed. Use -n, --limit or --key to see others.", len(all.Bans), all.Total)
	}
	return nil
}

func banRow(ban api.Ban) []string {
	until := "reset"
	if ban.State == "shadow" {
		until = "-"
	}
	if ban.Until != nil {
		until = ban.Until.UTC().Format(time.DateTime) + " (in " + max(0, time.Until(*ban.Until)).Round(time.Second).String() + ")"
	}
	if ban.LockoutPending {
		until += ", lockout pending"
	}
	return []string{name(ban.Limit), resetArgument(ban.Key), name(ban.State), until}
}

var shellWord = regexp.MustCompile(`^[\w.:/@+,-]+$`)

// resetArgument returns a key as one word for the command line of reset. Visitors choose keys, so
// neither the terminal, the shell nor reset may interpret any part of it. Shells disagree about
// escapes within quotes, and no argument can hold a NUL byte, so such keys are percent-encoded.
func resetArgument(key string) string {
	needsEncoding := func(r rune) bool { return !unicode.IsPrint(r) || strings.ContainsRune(`='\`, r) }
	switch {
	case strings.HasPrefix(key, "-") || strings.ContainsFunc(key, needsEncoding):
		return "--encoded-key=" + strings.ReplaceAll(url.QueryEscape(key), "+", "%20")
	case shellWord.MatchString(key):
		return key
	}
	return "'" + key + "'"
}
