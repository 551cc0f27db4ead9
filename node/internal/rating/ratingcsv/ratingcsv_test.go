package ratingcsv

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/openclaw/edge/testnet/tier"
)

func describe(text string) string {
	file, err := Read(strings.NewReader(text), Options{})
	if err != nil {
		return err.Error()
	}
	var rows []string
	for _, sub := range file.Subjects {
		if file.HasTotals {
			rows = append(rows, fmt.Sprint(sub.Name, ":", sub.Up, ":", sub.Down))
		}
		for _, v := range sub.Votes {
			rows = append(rows, fmt.Sprint(sub.Name, ":", v.Rater, ":", v.Value))
		}
	}
	return strings.Join(append(rows, file.Warnings...), " ")
}

func TestSpreadsheetVariantsGiveTheSameRows(t *testing.T) {
	for want, files := range map[string][]string{
		"Thé:ann:1 thé:007:-1": {
			"subject,rater,vote\nThé,ann,1\nthé,007,-1",
			"\ufeffSubject;RATER;Vote\r\nThé;ann;1,0\r\n;;\r\n\r\nthé;007;-1,00\r\n",
			"Votes by subject\nSubject\n\nvote\t subject \tdate\trater\nUp\tThé\ttoday\tann\nDOWN\tthé\t\t007\n",
			",subject,rater,vote,\n0,Thé, ann ,+1,\n,subject,rater,vote,\n1,thé,007,'-1,,\n",
		},
		"a,b:1500:0 Total:0:2 c:3:4": {
			"subject,up,down\n\"a,b\",1500,0\nTotal,0,2\nc,3,4",
			"subject,up,down\n\"a,b\",1.500E+03,0E+00\nTotal,0,2.00E+00\nc,3,4",
			"SUBJECT,Up,Down\n\"a,b\",\"1,500\"\nTotal,,2\nc,3.0,4.00",
			"sep=;\ndown;up;subject;votes\n-;1 500;a,b;1500\n2;0;Total;2\n4;3;c;7",
		},
	} {
		for _, file := range files {
			if got := describe(file); got != want {
				t.Errorf("%q: got %s, want %s", file, got, want)
			}
		}
	}
}

func TestErrorsAndWarningsNameTheLine(t *testing.T) {
	const votes, totals = "Title\nsubject,rater,vote\n\na,ann,1\n", "Title\nsubject,up,down\n\na,1,2\n"
	for _, c := range [][2]string{
		{"a,ann,1", `line 1: "a,ann,…" names no known column`},
		{"item,user,thumb\nlatte,ann,up", `line 1: "item,user,thumb" names no known column`},
		{votes + "\ufeffb,ann,1", "line 5: the subject contains the invisible character U+FEFF"},
		{votes + "b,a\u00adnn,1", "line 5: the rater contains the invisible character U+00AD"},
		{"subject,user,vote", `line 1: the header has no column "rater"`},
		{"subject,rater,vote,deleted", `line 1: unknown column "deleted"`},
		{"subject,up,dwon", `line 1: the header has no column "down"`},
		{"subject,up,down,rater,vote", "line 1: the header has columns for both"},
		{"subject,up,down,Up", `line 1: the column "up" appears twice`},
		{votes + "b,ann,0", `line 5: invalid vote "0"`},
		{votes + "b,ann,4.5", "line 5: invalid vote"},
		{votes + "b,ann", "line 5: invalid vote"},
		{votes + "b,,1", "line 5: the rater is missing"},
		{votes + "b,1.23457E+17,1", "line 5: the rater 1.23457E+17 is a number that a spreadsheet has rounded"},
		{votes + "b,123456789012345000,1", `line 5: the rater "123456789012345000" may have been rounded`},
		{votes + "17.0,ann,1", `line 5: the subject "17.0" looks like an ID that was reformatted`},
		{votes + strings.Repeat("b", 256) + ",ann,1", "line 5: the subject has 256 bytes"},
		{totals + "b,1,500,3", "line 5: the row has more cells"},
		{totals + "b,1.500,3", `line 5: "1.500" is ambiguous`},
		{totals + "b,1.23E+05,3", "line 5: invalid number"},
		{totals + "b,1.23E+01,3", "line 5: invalid number"},
		{totals + "b,1,-3", "line 5: invalid number"},
		{totals + "b,1000000000001,3", "line 5: invalid number"},
		{totals + "Source: shop", "line 5: up and down are missing"},
		{totals + "a,1,2", "a:1:2 line 5: the row repeats line 4"},
		{totals + "a,1,3", `line 5: "a" has other totals on line 4`},
		{totals + "Total,1,2\n\n", `line 5: "Total" looks like a row of sums`},
	} {
		if got := describe(c[0]); !strings.Contains(got, c[1]) {
			t.Errorf("%q: got %s, want %s", c[0], got, c[1])
		}
	}
}

func TestDamagedRatersAreRejectedUnlessAccepted(t *testing.T) {
	for rater, isDamaged := range map[string]bool{
		"17.0": true, `"17.0"`: true, `"1,017"`: true, "3-Mar": true, "NULL": true, `\N`: true, "nan": true, "<NA>": true, "-": true,
		"123456789012345000,1\nb,223456789012345000": true,
		"123456789012345000,1\nb,123456789012345000": false,
		`"""17.0"""`: false, `"""NULL"""`: false, "17.5": false, "10.0.0.0": false, "Nat": false,
	} {
		text := "subject,rater,vote\n17.0,ann,1\na," + rater + ",1"
		_, err := Read(strings.NewReader(text), Options{})
		if isDamaged != (err != nil) || isDamaged && !strings.HasPrefix(err.Error(), "line 3: the rater") {
			t.Errorf("%s: %v", rater, err)
		}
		file, err := Read(strings.NewReader(text), Options{AcceptRaters: true})
		if err != nil || isDamaged && len(file.Warnings) != 2 {
			t.Errorf("%s, accepted: %+v, %v", rater, file, err)
		}
	}
}

func TestTheNumberOfRowsIsLimited(t *testing.T) {
	tier.Full(t)
	_, err := Read(io.MultiReader(strings.NewReader("subject,up,down\n"), strings.NewReader(strings.Repeat("a,1,1\n", 5_000_001))), Options{})
	if want := "line 5000002: more than 5000000 rows; split the file"; fmt.Sprint(err) != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func FuzzAnExportIsReadBackAndHasNoFormula(f *testing.F) {
	for _, name := range []string{"=1+1", "-x", "'@x", "a;=B1", " a ", "a\r\nb", "\x00", `"a"`, "Total", "#N/A", "1E+5", "subject", "\u00a0", "a\u200b", "a\u3164"} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		describe(name)
		describe("subject,rater,vote\n" + name)
		if name == "" || name == "first" || len(name) > 255 || !utf8.ValidString(name) {
			return
		}
		var out bytes.Buffer
		if err := Write(&out, slices.Values([]Subject{{Name: "first", Up: 1}, {Name: name, Up: 2, Down: 3}})); err != nil {
			t.Fatal(err)
		}
		if got := describe(out.String()); !strings.HasPrefix(got, "first:1:0 "+name+":2:3") {
			t.Errorf("%q is read as %q", &out, got)
		}
		rows, err := csv.NewReader(&out).ReadAll()
		if err != nil || strings.ContainsAny(rows[2][0][:1], "=+-@\t\r") || strings.Contains(rows[2][0], ";=") {
			t.Errorf("%q, %v", rows, err)
		}
	})
}
