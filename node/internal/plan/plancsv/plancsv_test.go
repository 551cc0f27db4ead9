package plancsv

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
)

var schema = Schema{Keys: []string{"org", "user"}, Limits: []string{"burst", "daily"}, Plans: []string{"free", "pro"}}

// describe returns a file's rows on one line, or the error.
func describe(text string, schema Schema) string {
	file, err := Read(strings.NewReader(text), schema)
	if err != nil {
		return err.Error()
	}
	var parts []string
	for _, row := range file.Rows {
		part := row.Key + "=" + row.Value
		if row.Plan != nil {
			part += " plan:" + *row.Plan
		}
		if row.Blocked != nil {
			part += " blocked:" + *row.Blocked
		}
		if row.For != nil {
			part += " for:" + *row.For
		}
		if row.Until != nil {
			part += " until:" + *row.Until
		}
		for _, o := range row.Overrides {
			part += fmt.Sprintf(" %s:%s,%s", o.Limit, o.Capacity, o.Rate)
		}
		parts = append(parts, part)
	}
	if file.Ignored != nil {
		parts = append(parts, fmt.Sprint("ignored", file.Ignored))
	}
	return strings.Join(append(parts, file.Warnings...), " | ")
}

const plain = "org,plan,blocked,daily\nacme,pro,,250000\nmüller,free,card declined,\n"

func spreadsheetVariants() map[string]string {
	utf16 := func(order unicode.Endianness, bom unicode.BOMPolicy) string {
		text, _ := unicode.UTF16(order, bom).NewEncoder().String(strings.NewReplacer(",", "\t", "\n", "\r\n").Replace(plain))
		return text
	}
	return map[string]string{
		"plain":           plain,
		"byte order mark": "\ufeff" + plain,
		"UTF-16LE":        utf16(unicode.LittleEndian, unicode.UseBOM),
		"UTF-16BE":        utf16(unicode.BigEndian, unicode.UseBOM),
		"semicolons":      strings.ReplaceAll(plain, ",", ";"),
		"sep line":        "sep=:\n" + strings.ReplaceAll(plain, ",", ":"),
		"CRLF":            strings.ReplaceAll(plain, "\n", "\r\n"),
		"CR":              strings.ReplaceAll(plain, "\n", "\r"),
		"blank rows":      strings.ReplaceAll(plain, "\n", "\n,,,\n\n \n"),
		"title rows":      "Plan\nThe \"big\" ones; May,,,\n\n" + plain,
		"header case":     strings.Replace(plain, "org,plan,blocked,daily", ` Org , PLAN, "Blocked",Daily `, 1),
		"plan case":       strings.Replace(plain, "pro", "Pro", 1),
		"empty columns":   "," + strings.ReplaceAll(plain, "\n", ",,\n,"),
		"short row":       strings.TrimSuffix(plain, ",\n"),
		"repeated row":    plain + "acme,pro,,250000\n",
		"customer column": strings.NewReplacer("org", "customer", "acme", "org=acme", "müller", "ORG = müller").Replace(plain),
	}
}

func TestSpreadsheetVariantsGiveTheSameRows(t *testing.T) {
	const want = "org=acme plan:pro daily:250000, | org=müller plan:free blocked:card declined"
	for name, text := range spreadsheetVariants() {
		if got := describe(text, schema); got != want {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestCells(t *testing.T) {
	for text, want := range map[string]string{
		"org,plan,blocked,daily\na,-,-,-\nb,,,":                            "org=a plan: blocked: daily:,",
		"org,daily\na,0\nb,Unlimited\nc,0.00":                              "org=a daily:0, | org=b daily:unlimited, | org=c daily:0,",
		"org,blocked,Blocked for\na,x,7d\nb,x,-\nc,no,1h":                  "org=a blocked:blocked for:7d | org=b blocked:blocked | org=c blocked:",
		"org,blocked_until\na,2030-01-01T00:00:00Z":                        "org=a until:2030-01-01T00:00:00Z",
		"org,blocked\na,FALSE\nb,TRUE":                                     "org=a blocked: | org=b blocked:blocked",
		"org,plan\n'=1+1,pro\n't,pro":                                      "org==1+1 plan:pro | org='t plan:pro",
		"org;burst;Burst refill rate\na;200;0,5/S":                         "org=a burst:200,0.5/s",
		"org,burst.refill_rate,daily.capacity\na,10/m,7":                   "org=a burst:,10/m daily:7,",
		"org,daily\na,\"250,000\"\nb,1 000\nc,12.00":                       "org=a daily:250000, | org=b daily:1000, | org=c daily:12,",
		"org,burst.refill_rate\na,5E-05":                                   "org=a burst:,0.00005",
		"org;daily\na;1.250.000\nb;1.000,00":                               "org=a daily:1250000, | org=b daily:1000,",
		"org,plan,#expires\na,pro,2030":                                    "org=a plan:pro | ignored[#expires]",
		"customer,plan,blocked,blocked_until,gone.capacity\norg=a,pro,,,5": "org=a plan:pro | ignored[gone.capacity]",
		"Company,user,plan,Notes\nAcme Inc.,ann,pro,call":                  "user=ann plan:pro | ignored[Company Notes]",
	} {
		if got := describe(text, schema); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
	if got := describe("customer,plan\nacme,pro", Schema{Keys: []string{"org"}}); got != "org=acme plan:pro" {
		t.Errorf("with a single key: %s", got)
	}
}

func TestErrorsNameTheLine(t *testing.T) {
	for text, want := range map[string]string{
		"":                                 "the file is empty",
		"PK\x03\x04\x14\x00":               "sheet as CSV",
		"acme,pro":                         `line 1: "acme,pro" names no known column`,
		"tenant,tier\nacme,daily":          `line 1: "tenant,tier" names no known column; the header needs a column named customer or after a key (org, user)`,
		"org,plan\nacme\u200b,pro":         "line 2: the customer contains the invisible character U+200B",
		"org,blocked\nacme,no\u200b":       "line 2: blocked: the cell contains the invisible character U+200B",
		"title\nname,plan":                 "line 2: the header has no customer column",
		"org,tier":                         "line 1: the header has no column to import",
		"org,plan,dayly":                   `line 1: unknown column "dayly"; did you mean "daily"?`,
		"org,blocked,blocked_unti":         `did you mean "blocked_until"?`,
		"org,daily,daily.until":            `line 1: the column "daily.until" sets no expiry`,
		"org,blocked,Expires":              `line 1: the column "Expires" sets no expiry`,
		"org,plan,Ablauf":                  `line 1: unknown column "Ablauf"`,
		"org,plan,capacity":                `line 1: unknown column "capacity"`,
		"org,plan,gone.capacity":           `line 1: unknown column "gone.capacity"`,
		"org,user,plan":                    `line 1: the columns "org" and "user" set the same field`,
		"org,plan,Plan":                    `line 1: the columns "plan" and "Plan"`,
		"title\n\norg,plan\n\n,pro":        "line 5: the customer is missing",
		"customer,plan\nacme,pro":          `line 2: invalid customer "acme"; use KEY=VALUE`,
		"org,plan\nm\xfcller,pro":          "line 2: the text is neither UTF-8 nor UTF-16",
		"org,plan\na,pro\n\"b,pro\nc,":     "line 3: extraneous or missing",
		"org,daily\na,250,000":             `line 2: the cell "000" is beyond the last column`,
		"org,daily\n\"a\nb\",1\nc,-1":      `line 4: daily: invalid capacity "-1"`,
		"org,daily\na,1.23457E+11":         "line 2: daily: invalid capacity \"1.23457E+11\"",
		"org,daily\na,250.000":             `line 2: daily: "250.000" is ambiguous`,
		"org;daily\na;250,000":             `line 2: daily: "250,000" is ambiguous`,
		"org;burst.refill_rate\na;1.000/h": `line 2: burst: the refill rate "1.000/h" is ambiguous`,
		"org,daily\na,1\nb,2\nTotal,3":     `line 4: "Total" looks like a totals row`,
		"org,blocked\na,#N/A":              "line 2: blocked: #N/A is a spreadsheet formula error",
		"org,plan\na,pro\na,free":          "line 3: org=a already appears on line 2 with different values",
		"org,plan\na,pro\na,free\n,pro":    "line 3: org=a already appears",
	} {
		if got := describe(text, schema); !strings.Contains(got, want) {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestTheBlockedColumn(t *testing.T) {
	for want, cells := range map[string]string{
		"org=a blocked:":        `0.0|0,00|-0|0%|NaN|<NA>|\N|(null)|–|—|−|--|No.|FALSE()|unblocked|Not  Blocked|not_blocked|no longer blocked|nicht gesperrt|in good standing`,
		"org=a blocked:blocked": "1.0|TRUE|Yes.",
		"org=a blocked:%s":      "no payment|not paid|non-payment|402|inactive|unpaid|0 of 3 invoices paid",
		"line 2: blocked: ":     "?|✓|Active|not blocked (paid)|unblocked in May|no - paid|No, paid|#NV|#¡REF!|####",
	} {
		for cell := range strings.SplitSeq(cells, "|") {
			want := strings.Replace(want, "%s", cell, 1)
			if got := describe("org;blocked\na;"+cell, schema); got != want && (want[0] != 'l' || !strings.HasPrefix(got, want)) {
				t.Errorf("%s: got %q, want %q", cell, got, want)
			}
		}
	}
}

func TestMangledIDs(t *testing.T) {
	for want, ids := range map[string]string{
		"has rounded":          "1.23457E+17|1,23457E+17|1.2e+17|1E+18|1.23457E17",
		"a spreadsheet error":  "#N/A|#REF!|#NAME?|#DIV/0!|#ÜBERLAUF!|#N/D|Err:502|########",
		"like a missing value": "NaN|NULL|<NA>|-",
		"was reformatted":      "12345.0|1,234,567|3-Mar",
		"may have been":        "123456789012345000",
		"":                     "12e345|1e5|#general|10.0.0.0|1.5|123456789012345678|nancy",
	} {
		for id := range strings.SplitSeq(ids, "|") {
			for _, start := range []string{"org;plan\n", "customer;plan\norg="} {
				if got := describe(start+id+";pro", schema); !strings.Contains(got, want) || strings.Contains(got, "line 2") != (want != "") {
					t.Errorf("%s: got %q, want %q", id, got, want)
				}
			}
		}
	}
}

func TestDates(t *testing.T) {
	for want, cells := range map[string]string{
		"until:2030-01-31T00:00:00Z":                "2030-01-31|2030/1/31|31.01.2030|1/31/2030|31/01/2030|31-Jan-2030|January 31, 2030",
		"until:2030-01-31T18:00:00Z":                "2030-01-31 18:00:00 UTC|2030-01-31 19:00:00+01|2030-01-31T12:30-05:30",
		"18:00:00Z | line 2: blocked_until":         "2030-01-31 18:00|1/31/2030 6:00 PM",
		"until:2030-02-02T00:00:00Z":                "2/2/2030",
		"ambiguous; write 2030-02-01 or 2030-01-02": "01/02/2030",
		"line 2: invalid blocked_until":             "47514|1/31/30|2030-02-30|2030-01-31 25:00|2030-01-31 18:00 CET",
	} {
		for cell := range strings.SplitSeq(cells, "|") {
			if got := describe("org;blocked;blocked_until\na;x;"+cell, schema); !strings.Contains(got, want) {
				t.Errorf("%s: got %q, want %q", cell, got, want)
			}
		}
	}
}

func TestAWrongFileIsRejectedEarly(t *testing.T) {
	checked := schema
	checked.Check = func(r *Row) error {
		if *r.Plan == "por" || len(r.Value) > 255 {
			return errors.New("invalid row")
		}
		return nil
	}
	start := "org,plan\n" + strings.Repeat("a,pro\n", 150)
	for _, c := range []struct{ start, repeated, want string }{
		{"\x1f\x8b\x08\x00", "x", "the format gz"},
		{"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1", "\x00", "sheet as CSV"},
		{"o\x00r\x00g\x00", ",\x00", "UTF-16 with a byte order mark"},
		{"", "\x00", "line 1: the text is neither"},
		{"", "{}\n", "no header"},
		{"", "x", "line 1: the row is longer"},
		{strings.Repeat(",", 16384), "\n", "line 1: more than 16384 columns"},
		{start, ",", "line 152: the row is longer"},
		{start + "\n\"", "b,pro\n", "line 153: the row is longer"},
		{"org,plan\n", "a,pro\na,free\n", "line 3: org=a already appears"},
		{start, "b,por\n", "line 201: invalid row"},
		{start, strings.Repeat("b", 1000) + ",pro\n", "line 152: invalid row"},
	} {
		rest := strings.NewReader(strings.Repeat(c.repeated, 2<<20/len(c.repeated)))
		_, err := Read(io.MultiReader(strings.NewReader(c.start), rest), checked)
		if err == nil || !strings.Contains(err.Error(), c.want) || rest.Len() < 1<<20 {
			t.Errorf("%.20q: got %v with %d bytes left, want %q", c.repeated, err, rest.Len(), c.want)
		}
	}
	if got := describe("org,plan\n"+strings.Repeat("\r\n", 256<<10)+"a,pro", schema); got != "org=a plan:pro" {
		t.Errorf("after many empty lines: %s", got)
	}
}

func FuzzRead(f *testing.F) {
	f.Add([]byte("org,burst,burst.refill_rate,daily\nacme,5 for 7d,1/s for 7d,unlimited until 2030-01-31 18:00\n"))
	for _, text := range spreadsheetVariants() {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		file, err := Read(bytes.NewReader(data), schema)
		if err != nil {
			return
		}
		line := 1
		for _, row := range file.Rows {
			if row.Line <= line || match(row.Key, schema.Keys) != row.Key || row.Value == "" || !utf8.ValidString(row.Value) {
				t.Fatalf("after line %d: %+v", line, row)
			}
			line = row.Line
		}
	})
}

func TestExpiriesAsPeopleTypeThem(t *testing.T) {
	file, err := Read(strings.NewReader("org,daily\na,5\u00a0for\u00a07d"), schema)
	if err != nil {
		t.Fatal(err)
	}
	if o := file.Rows[0].Overrides[0]; o.Capacity != "5" || o.For != "7d" {
		t.Errorf("override %+v", o)
	}
}

func TestABlockThatHasEndedIsSkipped(t *testing.T) {
	later := schema
	later.Now = time.Date(2030, 1, 2, 0, 0, 0, 0, time.UTC)
	got := describe("org,plan,blocked,blocked_until\na,pro,x,2030-01-01T00:00:00Z\nb,,x,2030-01-01T00:00:00Z\nc,,x,2030-01-03T00:00:00Z", later)
	if strings.Count(got, "until:") != 1 || strings.Contains(got, "org=b") || !strings.Contains(got, "line 2: the block ended") {
		t.Error(got)
	}
}
