package protocol

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestTranscripts runs the scripts in testdata. Lines that begin with ">" are commands. Each is
// followed by the frames that the nodes then sent, except those that only carry acknowledgements.
// To regenerate the files, run the test with -update and review the diff.
//
//	start a b                a set k1=7            a knows               wait 1s          a sees b
//	a forget b               a leaves              a crashes             a restarts [with its roster]
//	cut a b     cut a → b    heal                  lose 2 a → b          the network is slow
//	b cannot take k1         b takes all           a alone has k1=7      a audits
//	a meets the others: it exchanges rosters with all that it reaches, as memberlist does from time to time
func TestTranscripts(t *testing.T) {
	files, _ := filepath.Glob("testdata/*.txt")
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			b, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			want := string(b)
			got := play(t, want)
			if *update {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
				return
			}
			if got != want {
				t.Errorf("%s: the nodes now say something else:\n%s", file, diff(want, got))
			}
		})
	}
	if len(files) < 12 {
		t.Errorf("only %d transcripts", len(files))
	}
}

// maxRepeats is how often a transcript shows the same message in the time of one command.
const maxRepeats = 10

// play runs the commands in script, and returns the resulting transcript.
func play(t *testing.T, script string) string {
	c := newCluster(t, 1)
	var out strings.Builder
	for line := range strings.Lines(script) {
		command, ok := strings.CutPrefix(line, "> ")
		if !ok {
			if line[0] == '#' || line == "\n" {
				out.WriteString(line)
			}
			continue
		}
		out.WriteString(line)
		c.mark, c.lines = c.now, nil
		if !c.do(strings.Fields(command)) {
			t.Fatalf("what does this mean: %s", line)
		}
		said := map[string]int{}
		for _, line := range c.lines {
			text := line[11:]
			said[text]++
			if said[text] < maxRepeats {
				out.WriteString(strings.TrimRight(line, " ") + "\n")
			} else if said[text] == maxRepeats {
				out.WriteString(line + "   (and so on)\n")
			}
		}
	}
	return out.String()
}

func (c *cluster) do(words []string) bool {
	node := func(i int) *testNode {
		for _, n := range c.nodes {
			if i < len(words) && n.name == words[i] {
				return n
			}
		}
		return nil
	}
	text := strings.Join(words, " ")
	var key uint32
	var value uint64
	var a, b string
	scan := func(format string, to ...any) bool {
		n, err := fmt.Sscanf(text, format, to...)
		return err == nil && n == len(to)
	}
	switch n := node(0); {
	case words[0] == "start":
		for _, name := range words[1:] {
			c.start(name)
			if len(words) > 2 {
				c.run(3 * time.Second)
			}
		}
		if len(words) > 2 {
			c.lines = nil // omit the startup frames, which sync.txt covers
		}
	case words[0] == "wait":
		d, err := time.ParseDuration(words[1])
		c.run(d)
		return err == nil
	case scan("cut %s → %s", &a, &b):
		c.cuts[[2]string{a, b}] = true
	case scan("cut %s %s", &a, &b):
		c.cuts[[2]string{a, b}], c.cuts[[2]string{b, a}] = true, true
	case text == "heal":
		clear(c.cuts)
	case scan("lose %d %s → %s", &value, &a, &b):
		c.lose[[2]string{a, b}] = int(value)
	case text == "the network is slow":
		c.link.delay = 100 * time.Millisecond
	case n == nil:
		return false
	case scan(n.name+" set k%d=%d", &key, &value):
		n.set(key, value)
	case scan(n.name+" alone has k%d=%d", &key, &value):
		n.plant(key, value)
	case text == n.name+" knows":
		var known []string
		for _, key := range slices.Sorted(maps.Keys(n.all())) {
			known = append(known, fmt.Sprintf("k%d=%d", key, n.all()[key]))
		}
		c.write("%s", strings.Join(known, " "))
	case scan(n.name+" sees %s", &a):
		m := n.member(a)
		ago := func(t time.Time) string { return fmt.Sprint(c.now.Sub(t).Milliseconds(), " ms ago") }
		c.write("%s, heard %s, heard us %s, rtt %v, clock differs by %v, lag %v", m.State, ago(m.HeardAt), ago(m.ProvenAt), m.RTT.Round(time.Millisecond), m.Skew.Round(time.Millisecond), m.Lag)
	case scan(n.name+" cannot take k%d", &key):
		n.later = func(k uint32) bool { return k == key }
	case text == n.name+" takes all":
		n.later = nil
	case scan(n.name+" forget %s", &a):
		if err := n.Forget(c.now, a); err != nil {
			c.write("%v", err)
		}
		n.carryOut()
	case text == n.name+" meets the others":
		n.exchange()
	case text == n.name+" leaves":
		n.Leave(c.now, false)
	case text == n.name+" crashes":
		c.crash(n)
	case text == n.name+" restarts with its roster":
		c.crash(n)
		c.start(n.name, n.entries...)
	case text == n.name+" restarts":
		c.crash(n)
		c.start(n.name)
	case text == n.name+" audits":
		n.audit.next = c.now
	default:
		return false
	}
	return true
}

// diff shows the exchange around the first difference.
func diff(want, got string) string {
	old, now := strings.Split(want, "\n"), strings.Split(got, "\n")
	same := 0
	for same < min(len(old), len(now)) && old[same] == now[same] {
		same++
	}
	return strings.Join(slices.Concat(now[max(0, same-15):same], []string{"", "then the file has:"}, old[same:min(len(old), same+10)],
		[]string{"", "and the nodes say:"}, now[same:min(len(now), same+30)]), "\n")
}
