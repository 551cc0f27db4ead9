package plancsv

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/support/sheet"
)

// Spreadsheets often have a boolean or an account status in the column "blocked". Any text that is
// not in these lists blocks the customer and becomes the block's note, so a missing word can lock
// out a customer in good standing.
var (
	falseWords = wordSet(`no n false f off nope never nein falsch faux non falso onwaar nee nej nei ei nie não nao ne нет ложь falskt falsk usann epätosi fałsz
		nepravda hamis yanlış hayır 否 いいえ`)
	goodStanding = wordSet(`ok okay allow allowed good paid normal clear cleared good_standing in_good_standing not_applicable not_set no_block`)
	// unclearWords are rejected as ambiguous: "active" may mean that the customer is active, or
	// that the block is.
	unclearWords = wordSet(`active enabled open current unknown aktiv actif activo attivo ativo actief`)
	trueWords    = wordSet(`yes y x true t on wahr ja vrai oui verdadero vero waar`)

	notBlocked = regexp.MustCompile(`^(?:(?:is |currently )?(?:not|no|non|never|no longer|isn['’]t|nicht|niet|pas|não)[ _-]*(?:yet |currently )?` +
		`(?:blocked|banned|suspended|locked|disabled|gesperrt|blockiert|geblokkeerd|bloquée?|bloquead[oa]|bloccat[oa])|` +
		`un[ -]?(?:blocked|block|banned|suspended|locked)|entsperrt|débloquée?|desbloquead[oa]|sbloccat[oa])`)
	// commented matches a word followed by a remark, as in "no (paid in May)". It does not match
	// "no payment" or "non-payment", which are notes.
	commented = regexp.MustCompile(`^(\pL+|0)(?: *[,;:(.!]| +\p{Pd})`)
)

// wordSet splits a list at white space. An underscore stands for a space.
func wordSet(list string) map[string]bool {
	set := map[string]bool{}
	for word := range strings.FieldsSeq(list) {
		set[word], set[strings.ReplaceAll(word, "_", " ")] = true, true
	}
	return set
}

// plainWords returns a cell in lower case, with single spaces, and without the punctuation around it.
func plainWords(cell string) string {
	return strings.Trim(strings.Join(strings.Fields(strings.ToLower(cell)), " "), ` .!()[]<>'"=`)
}

// blockNote interprets a cell of the column "blocked". It returns the note of the block, or "" if
// the cell lifts the block.
func blockNote(cell string) (string, error) {
	if r, found := sheet.Invisible(cell); found {
		if visible := sheet.Visible(cell); visible != cell && !isNote(visible) { // a word such as "no" would block
			return "", fmt.Errorf("blocked: the cell contains the invisible character %U; type it again", r)
		}
	}
	words := plainWords(cell)
	if falseWords[words] || goodStanding[words] || sheet.IsMissing(words) || sheet.IsDash(words) { // fast path for most rows
		return "", nil
	}
	number, notNumber := strconv.ParseFloat(strings.Replace(strings.Trim(words, "%$€£ "), ",", ".", 1), 64)
	negation, remark := notBlocked.FindString(words), commented.FindStringSubmatch(words)
	isCommentedNo := remark != nil && (falseWords[remark[1]] || remark[1] == "0")
	switch {
	case notNumber == nil && number == 0 || negation != "" && negation == words:
		return "", nil
	case trueWords[words] || notNumber == nil && number == 1:
		return "blocked", nil
	case sheet.IsError(cell):
		return "", fmt.Errorf("blocked: %.64s is a spreadsheet formula error; enter a reason, or leave the cell empty", cell)
	case unclearWords[words] || negation != "" || isCommentedNo || !strings.ContainsFunc(cell, isLetterOrDigit):
		return "", fmt.Errorf("blocked: %.64q does not say whether the customer is blocked; enter TRUE, FALSE or a reason", api.Redact(cell))
	}
	return cell, nil
}

func isLetterOrDigit(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }

// isNote reports whether an import takes a text as the note of a block.
func isNote(text string) bool {
	note, err := blockNote(text)
	return err == nil && note == text
}

// expiry returns a pointer to cell, or nil if the cell says that the block never expires.
func expiry(cell string) *string {
	if words := plainWords(cell); sheet.IsDash(cell) || words == "never" || sheet.IsMissing(words) {
		return nil
	}
	return &cell
}

var (
	// dateAndTime splits a cell into a date, a time of day and a time zone.
	dateAndTime = regexp.MustCompile(`^(.+?)(?:(?:T|,? +)(\d\d?:\d\d(?::\d\d(?:\.\d+)?)?(?: ?[AP]M)?) ?(Z|UTC|GMT|[+-]\d\d(?::?\d\d)?)?)?$`)
	// dateLayouts has both orders of day and month, except with dots, where the day is always first.
	dateLayouts = []string{"2006-1-2", "2006/1/2", "2006.1.2", "2.1.2006", "2/1/2006", "1/2/2006", "2-1-2006", "1-2-2006",
		"2 Jan 2006", "2 January 2006", "2-Jan-2006", "Jan 2, 2006", "January 2, 2006", "Jan 2 2006", "January 2 2006"}
	clockLayouts = []string{"15:04:05", "15:04", "3:04:05PM", "3:04PM"}
	zoneLayouts  = []string{"Z07:00", "Z0700", "Z07"}
)

// endTime converts a cell with a date or a time to RFC 3339 format. A date means the start of that
// day. A cell without a time zone is read as UTC. zoneAssumed is true if such a cell has a time of
// day, which is more likely to be meant as local time.
func endTime(field, cell string) (end string, zoneAssumed bool, err error) {
	if _, err := time.Parse(time.RFC3339, cell); err == nil {
		return cell, false, nil
	}
	invalid := fmt.Errorf("invalid %s %.64q; expected a date such as 2030-01-31, or a time such as 2030-01-31T18:00:00Z", field, api.Redact(cell))
	m := dateAndTime.FindStringSubmatch(strings.ToUpper(strings.Join(strings.Fields(cell), " ")))
	if m == nil {
		return "", false, invalid
	}
	dates := parseAll(dateLayouts, m[1])
	clocks := parseAll(clockLayouts, cmp.Or(strings.ReplaceAll(m[2], " ", ""), "0:00"))
	zones := parseAll(zoneLayouts, cmp.Or(strings.NewReplacer("UTC", "", "GMT", "").Replace(m[3]), "Z"))
	switch {
	case dates == nil || clocks == nil || zones == nil:
		return "", false, invalid
	case !dates[0].Equal(dates[len(dates)-1]):
		return "", false, fmt.Errorf("%s %q is ambiguous; write %s or %s",
			field, cell, dates[0].Format(time.DateOnly), dates[len(dates)-1].Format(time.DateOnly))
	}
	_, offset := zones[0].Zone()
	at := dates[0].Add(clocks[0].Sub(clocks[0].Truncate(24*time.Hour)) - time.Duration(offset)*time.Second)
	return at.Format(time.RFC3339Nano), m[2] != "" && m[3] == "", nil
}

// parseAll returns a time for each layout that fits a text.
func parseAll(layouts []string, text string) (times []time.Time) {
	for _, layout := range layouts {
		if t, err := time.Parse(layout, text); err == nil {
			times = append(times, t)
		}
	}
	return times
}
