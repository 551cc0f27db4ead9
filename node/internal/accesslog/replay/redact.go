package replay

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/accesslog"
	"github.com/openclaw/edge/node/internal/request/key"
)

// maxShown is how many bytes of a skipped line are shown.
const maxShown = 160

var credentials = regexp.MustCompile(`(?i)authorization|cookie|token|key`)

var query = regexp.MustCompile(`\?[^\s"]+`)

// redactor makes skipped lines safe to print. Their format is unknown, so it cannot tell where a
// secret ends, and cuts the line where one may begin.
type redactor struct {
	names   *regexp.Regexp // matches the names that may precede a secret
	hideAll bool           // a secret is in a field that has no name in the line
}

// newRedactor returns a redactor that hides the hashed key parts of all limits, and common credentials.
func newRedactor(limits []crdt.Definition, o Options) (r redactor) {
	names := []string{"authorization", "cookie", "bearer"}
	common := len(names)
	for i := range limits {
		for _, p := range keyParts(&limits[i]) {
			if !p.Hash {
				continue
			}
			names = append(names, p.Field)
			carrier := map[key.Source]string{key.Header: p.Field, key.Cookie: "Cookie", key.Query: "uri"}[p.Source]
			field := o.Fields[carrier]
			if field != "" {
				names = append(names, strings.Split(field, ".")...)
			}
			r.hideAll = r.hideAll || field == accesslog.RemoteUser || slices.Contains([]string{"Referer", "User-Agent"}, carrier)
		}
	}
	if o.Format != "" { // its fields have no names in the line
		r.hideAll = r.hideAll || len(names) > common || credentials.MatchString(o.Format)
	}
	for i, name := range names {
		names[i] = strings.ReplaceAll(regexp.QuoteMeta(strings.ToValidUTF8(name, "")), "-", "[-_]")
	}
	r.names = regexp.MustCompile("(?i)" + strings.Join(names, "|"))
	return r
}

// redact returns the start of a line, without queries, secrets and control characters. It may be empty.
func (r redactor) redact(line string) string {
	if r.hideAll {
		return ""
	}
	end := min(len(line), maxShown)
	if at := r.names.FindStringIndex(line[:end]); at != nil {
		end = at[1]
	}
	text := key.Redact(query.ReplaceAllString(line[:end], "?…"))
	if end < len(line) {
		text += "…"
	}
	return escape(text)
}

// escape replaces what a terminal would not show as text. Unlike strconv.Quote, it leaves the many
// quotes of a log line alone.
func escape(text string) string {
	quoted := strconv.QuoteToGraphic(text)
	return strings.NewReplacer(`\"`, `"`, `\\`, `\`).Replace(quoted[1 : len(quoted)-1])
}
