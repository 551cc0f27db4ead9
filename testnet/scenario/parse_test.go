package scenario

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"
)

// good is a scenario without a mistake, for tests to put one in.
const good = `# Something is played. If this breaks, something is broken.
lasts 30s
limit burst capacity 100 rate 100/s policy quorum backup 10 1/s
load burst 600/s keys 20 in eu,us-1 from 5s to 20s
at 5s disconnect eu from *
at 9s,12s reconnect all
within 4s of disconnect eu expect refill eu burst < 20%
expect converged within 15s of reconnect
expect laws
`

// A mistake is answered with file, line, column, and what to write instead.
func TestMistakesSayWhatToWrite(t *testing.T) {
	for _, m := range []struct{ old, new, want string }{
		{"disconnect eu", "cut eu", `test.txt:5:7: "cut" is unknown here; expected one of disconnect, reconnect,`},
		{"disconnect eu from *", "disconnect eu of *", `test.txt:5:21: "of" is unknown here; expected one of from, ->`},
		{"disconnect eu from *", "disconnect eu-7 from *", `test.txt:5:18: unknown node or region "eu-7"; use any of eu, us, ap, eu-1`},
		{"disconnect eu from *", "disconnect eu,eu-2 from *", `eu-2 is listed twice`},
		{"disconnect eu from *", "disconnect * from *", `no node here`},
		{"at 5s disconnect", "at 5 disconnect", `test.txt:5:4: "5"; expected a time, such as 5s or 250ms`},
		{"at 5s disconnect", "at 35s disconnect", `test.txt:5:4: 35s is after the load ends at 30s`},
		{"at 5s disconnect eu from *", "at 5s disconnect eu", `test.txt:5:20: unexpected end of line; expected one of from, ->`},
		{"at 5s disconnect eu from *", "at 5s disconnect eu from * please", `unexpected "please"; expected the end of the line`},
		{"of disconnect eu expect", "of crash expect", `test.txt:7:14: no step begins with "crash"; use the first words of one of the steps: disconnect eu from *, reconnect all`},
		{"< 20%", "< 20", `"20"; expected a percentage, such as 20%`},
		{"< 20%", "under 20%", `"under" is unknown here; expected one of <, <=, =, >, >=, between`},
		{"< 20%", "between 20% and 10%", `the lower number must come first; use between 10% and 20%`},
		{"refill eu", "refil eu", `"refil" is unknown here; expected one of refill,`},
		{"expect laws", "expect lawsuits", `test.txt:9:8: "lawsuits" is unknown here; expected one of admitted/ideal,`},
		{"of reconnect", "of", `unexpected end of line; expected "reconnect"`},
		{"of reconnect", "of heal", `"heal"; expected "reconnect"`},
		{"of reconnect", "of reconnect eu", `no step begins with "reconnect eu"`},
		{"rate 100/s", "rate 100/y", `expected tokens per second`},
		{"capacity 100", "capacity 0", `expected the capacity in tokens: a whole number from 1 to 1000000000`},
		{"load burst 600/s", "load burts 600/s", `unknown limit "burts"; define it`},
		{"to 20s", "to 2s", `the end is before the start`},
		{"load burst 600/s", "load burst 1000000/s", `at most 20000/s`},
		{"lasts 30s", "", `add a line such as: lasts 30s`},
		{"# Something is played. If this breaks, something is broken.", "", `missing comment at the top`},
		{"expect laws", "from 20s to 10s expect ready * yes", `use times within that range, the earlier one first`},
		{"expect laws", "from 20s to 40s expect ready * yes", `use times within that range, the earlier one first`},
		{"expect laws", "at 3s reload eu burst capacity 1 rate 1/s", `unknown node "eu"; use one of eu-1`},
		{"expect laws", "at 3s reload eu-1 other capacity 1 rate 1/s", `unknown limit "other"`},
		{"expect laws", "at 3s link eu -> us loss 110%", `at most 100%`},
		{"expect laws", "at 3s burst other 60", `"other" is unknown here; expected one of burst`},
		{"expect laws", "at 3s burst burst 1001", `from 1 to 1000`},
		{"policy quorum backup 10 1/s", "strict", `load does not support strict limits`},
		{"expect laws", "at 3s reload eu-1 burst capacity 1 rate 1/s strict", `cannot change whether burst is strict`},
	} {
		if !strings.Contains(good, m.old) {
			t.Fatalf("%q is not in the good scenario", m.old)
		}
		_, err := Parse("test.txt", strings.Replace(good, m.old, m.new, 1))
		if err == nil || !strings.Contains(err.Error(), m.want) {
			t.Errorf("%q for %q:\n got %v\nwant %s", m.new, m.old, err, m.want)
		}
	}
}

// All mistakes are told at once, in the order of the file.
func TestAllMistakesAreTold(t *testing.T) {
	_, err := Parse("dir/x.txt", "# About.\nlasts x\nfoo\nlimit burst\n")
	want := []string{`dir/x.txt:2:7: "x"`, `dir/x.txt:3:1: "foo"`, `dir/x.txt:4:12: unexpected end of line; expected "capacity"`}
	lines := strings.Split(err.Error(), "\n")
	for i, w := range want {
		if len(lines) != len(want) || !strings.HasPrefix(lines[i], w) {
			t.Fatalf("got\n%v\nwant lines that begin with %q", err, want)
		}
	}
}

// What a file says is what is played.
func TestAScenarioIsReadAsWritten(t *testing.T) {
	s, err := Parse("test.txt", good)
	if err != nil {
		t.Fatal(err)
	}
	if s.Name != "test" || s.Title() != "Something is played." {
		t.Errorf("name %q, title %q", s.Name, s.Title())
	}
	if len(s.Steps) != 3 || s.Steps[0].Text != "disconnect eu from *" || s.Steps[2].At.Seconds() != 12 {
		t.Errorf("steps %+v", s.Steps)
	}
	if l := &s.Loads[0]; strings.Join(l.Nodes, " ") != "eu-1 eu-2 us-1" || l.Flow.PerSecond != 600 || l.Flow.Keys != 20 {
		t.Errorf("load %+v", s.Loads[0])
	}
	if got := s.Expects[1].steps; len(got) != 2 || got[0] != 1 || got[1] != 2 {
		t.Errorf("convergence is expected of steps %v, want both heals", got)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(good)
	f.Fuzz(func(t *testing.T, text string) {
		s, err := Parse("f.txt", text)
		if err != nil {
			for l := range strings.SplitSeq(err.Error(), "\n") {
				if !strings.HasPrefix(l, "f.txt:") {
					t.Errorf("without a place: %q", l)
				}
			}
			return
		}
		again, err := Parse("f.txt", text)
		if err != nil || len(again.Steps) != len(s.Steps) || len(again.Expects) != len(s.Expects) {
			t.Errorf("read a second time it is another: %v", err)
		}
		for _, e := range s.Expects {
			if e.find == nil {
				t.Errorf("%q: judged by nothing", e.Text)
			}
		}
		for _, step := range s.Steps {
			if step.do == nil || step.At >= s.Lasts {
				t.Errorf("%q does nothing, or too late", step.Text)
			}
		}
	})
}

// A file is read however it was saved, as those of a node are.
func TestAScenarioIsReadHoweverItWasSaved(t *testing.T) {
	want, err := Parse("own.txt", good)
	if err != nil {
		t.Fatal(err)
	}
	power := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(good)) {
		power = binary.LittleEndian.AppendUint16(power, unit)
	}
	for way, text := range map[string]string{
		"UTF-8 with a mark": "\ufeff" + good,
		"PowerShell's >":    string(power),
		"an old Mac":        strings.ReplaceAll(good, "\n", "\r"),
		"a web page":        strings.ReplaceAll(good, " ", "\u00a0"),
	} {
		file := filepath.Join(t.TempDir(), "own.txt")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := Open(file)
		if err != nil {
			t.Errorf("%s: %v", way, err)
			continue
		}
		if got.About != want.About || !reflect.DeepEqual(got.Limits, want.Limits) || len(got.Steps) != len(want.Steps) || len(got.Expects) != len(want.Expects) {
			t.Errorf("%s: %+v\nwant %+v", way, got, want)
		}
	}
}
