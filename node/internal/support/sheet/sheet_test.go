package sheet

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/seeds"
)

// readTotals accepts the header subject,up. A line with one of the two comes close.
func readTotals(cells []string) (bool, error) {
	hasSubject := slices.Contains(cells, "subject")
	if hasSubject != slices.Contains(cells, "up") {
		return false, errors.New("a column is missing")
	}
	return hasSubject, nil
}

func TestTheErrorNamesTheWrongHeaderAndNoSecret(t *testing.T) {
	titles := []string{"", "Votes", "subject", "Votes, by subject", "Exported,2030-01-31", "Shop,,,", `The "big" ones; May`}
	headers := []string{"item,user,thumb", ",item,user,thumb", "subject,user,thumb", "subject\u200b,user,up", "sk-Ab3dEf6hIj9k,user,thumb"}
	rows := []string{"latte,ann,up", "latte,ann,1", "latte,,up", "subject,ann,down", "sk-Ab3dEf6hIj9k,bob,7"}
	seeds.Run(t, 4, func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		pick := func(from []string, n int) (lines []string) {
			for range n {
				lines = append(lines, from[random.IntN(len(from))])
			}
			return lines
		}
		for range 50 {
			above := pick(titles, random.IntN(3))
			table := strings.Join(slices.Concat(pick(headers, 1), pick(rows, random.IntN(4))), "\n")
			table = strings.ReplaceAll(table, ",", pick([]string{",", ";", "\t", "|"}, 1)[0])
			file := strings.Join(append(slices.Clone(above), table), "\n")
			header := Header{Read: readTotals, Expected: "subject,up"}
			if random.IntN(2) == 0 {
				header.Redact = strings.Clone
			}
			_, err := Open(strings.NewReader(file), header)
			said := fmt.Sprint(err)
			showsSecret := strings.Contains(said, "Ab3") || header.Redact == nil && strings.Contains(said, "user")
			if showsSecret || !strings.HasPrefix(said, fmt.Sprintf("line %d: ", len(above)+1)) {
				t.Errorf("%q: %s", file, said)
			}
		}
	})
}

func TestAWrongHeaderIsQuoted(t *testing.T) {
	for file, want := range map[string]string{
		"item;user;thumb\nlatte;ann;up": `line 1: "item;user;thumb" names no known column; the header needs subject,up`,
		"item user\nlatte ann":          `line 1: "item user" names no known column`,
		"subject\u200b,up":              "line 1: the header contains the invisible character U+200B",
		strings.Repeat("\n", 60) + "a":  "the first 51 lines are blank",
	} {
		if _, err := Open(strings.NewReader(file), Header{Read: readTotals, Expected: "subject,up", Redact: strings.Clone}); !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %s", file, err, want)
		}
	}
}

func TestAnIDWithAnInvisibleCharacterNeedsQuotes(t *testing.T) {
	for _, r := range "\u200b\ufeff\u2060\u00ad\u200e\u200f\u202a\u202e\u2066\u061c\u00a0\u202f\u2007\u2028\u3164\u034f\u200c\u200d\ufe0f\x7f\U000e0041" {
		for _, format := range []string{"%cacme", "ac%cme", "café%c", strings.Repeat("acme", 20) + "%c"} {
			id := fmt.Sprintf(format, r)
			_, err := InspectID(id)
			if said := fmt.Sprint(err); !strings.Contains(said, fmt.Sprintf("%U", r)) || strings.Contains(said, "acme") {
				t.Errorf("%+q: %v", id, err)
			}
			if got, isLiteral := Unquote(Quote(id, IsPlainID), IsPlainID); got != id || !isLiteral {
				t.Errorf("%+q is read back as %+q", id, got)
			}
		}
	}
}

func TestEmojiAndScriptsKeepTheirJoiners(t *testing.T) {
	wales := "🏴\U000e0067\U000e0062\U000e0077\U000e006c\U000e0073\U000e007f"
	for _, id := range []string{"👩\u200d💻", "❤\ufe0f\u200d🔥", "1\ufe0f\u20e3", wales, "می\u200cخواهم", "ന്\u200d", "山田\u3000太郎", "big corp"} {
		if !IsPlainID(id) {
			t.Errorf("%+q is rejected", id)
		}
	}
}
