package termfile

import (
	"encoding/hex"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// head is a file of 4ab249f. Later releases append more.
const (
	head = "0107ac020206ad020301030203c801"
	more = "05030205090107ac02020001040108"
)

var example = content{
	term:     term{7, 300, 2},
	history:  history{[]uint64{5, 9}, epoch{term{6, 301, 3}, 1}, []uint64{2, 3, 200}, true},
	unmerged: []history{{[]uint64{8}, epoch{term: term{7, 300, 2}}, []uint64{4}, true}},
	enrolled: true, stoppedAs: 3,
}

func unhex(text string) []byte {
	b, _ := hex.DecodeString(text)
	return b
}

func TestReleasedBytesAreRead(t *testing.T) {
	early := content{term: example.term, history: history{[]uint64{unnamed}, example.epoch, example.voters, true}, established: true, enrolled: true}
	for golden, want := range map[string]content{head: early, head + more: example} {
		b := unhex(golden)
		if got, stamped, err := decode(b); err != nil || stamped || !reflect.DeepEqual(got, want) {
			t.Errorf("%s decodes to %+v, %v, %v", golden, got, stamped, err)
		}
		for size := range b {
			if _, _, err := decode(b[:size]); err == nil && golden[2*size:] != more {
				t.Errorf("%s is accepted when truncated to %d bytes", golden, size)
			}
		}
	}
}

func TestReleasedBytesAreWritten(t *testing.T) {
	for want, stamped := range map[string]bool{head + more: false, head + more + "6c6f67": true} {
		if got := hex.EncodeToString(encode(&example, stamped)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// No change may make a file unreadable.
func FuzzDecode(f *testing.F) {
	f.Add(unhex(head))
	f.Add(unhex(head + more))
	f.Fuzz(func(t *testing.T, b []byte) {
		c, _, err := decode(b)
		if err != nil {
			return
		}
		var heir content
		heir.inherit(&c)
		c.rename(200)
		for _, changed := range []*content{&c, &heir} {
			if _, _, err := decode(encode(changed, true)); err != nil {
				t.Errorf("%+v: %v", changed, err)
			}
		}
	})
}

// elected writes the file of a release without a log, and returns its path. Node names are single
// letters.
func elected(t *testing.T, voters, stoppedAs string) string {
	c := content{term: term{7, 300, 2}, established: true, enrolled: true}
	c.history = history{origins: []uint64{5}, epoch: epoch{term: c.term}, used: true}
	for _, node := range voters {
		c.voters = sorted(append(c.voters, idOf(string(node))))
	}
	c.unmerged = []history{{[]uint64{8}, example.epoch, []uint64{idOf("x")}, true}}
	if stoppedAs != "" {
		c.stoppedAs = idOf(stoppedAs)
	}
	path := filepath.Join(t.TempDir(), "term")
	if err := os.WriteFile(path, encode(&c, false), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func open(node, path string) *File {
	f := New(node, slog.New(slog.DiscardHandler))
	f.Open(path, true)
	return f
}

func (f *File) reopen(node string, s State) *File {
	f.Record(s)
	f.Wait()
	return open(node, f.writer.path)
}

func wantFormer(t *testing.T, f *File, want string) {
	t.Helper()
	all := strings.Split("abcdx", "")
	if got := strings.Join(slices.DeleteFunc(all, func(node string) bool { return !f.IsFormerVoter(node) }), ""); got != want {
		t.Errorf("the former voters are %q, want %q", got, want)
	}
	if f.HasFormerVoters() != (want != "") {
		t.Errorf("HasFormerVoters is %v, but they should be %q", f.HasFormerVoters(), want)
	}
}

func TestALogIsVoidUntilTheFileIsStamped(t *testing.T) {
	f := open("a", elected(t, "abc", "")).reopen("a", State{Strict: true, Led: true})
	if !f.IsLogVoid() {
		t.Error("the log is valid again, although it was not discarded")
	}
	if err := f.Stamp(); err != nil || f.IsLogVoid() || open("a", f.writer.path).IsLogVoid() {
		t.Errorf("the next log is void too (%v)", err)
	}
}

func TestALogStaysVoidIfTheStampCannotBeWritten(t *testing.T) {
	path := elected(t, "abc", "")
	f := open("a", path)
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(filepath.Join(path, "obstacle"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := f.Stamp(); err == nil || f.Failure() == nil || !f.IsLogVoid() {
		t.Errorf("error %v, failure %v, void: %v", err, f.Failure(), f.IsLogVoid())
	}
}

func TestOnlyAMemberListWithoutTheFileCountsAsEstablished(t *testing.T) {
	for _, ranBefore := range []bool{false, true} {
		path := filepath.Join(t.TempDir(), "term")
		for _, hasMemberList := range []bool{ranBefore, true} {
			f := New("a", slog.New(slog.DiscardHandler))
			if got := f.Open(path, hasMemberList); got != ranBefore || f.IsLogVoid() {
				t.Errorf("ranBefore: %v, but established: %v, void: %v", ranBefore, got, f.IsLogVoid())
			}
		}
	}
}

func TestFormerVotersAreKeptUntilALogHasALeader(t *testing.T) {
	f := open("a", elected(t, "abc", "")).reopen("a", State{Strict: true, HasLog: true, Leaving: true})
	wantFormer(t, f, "abcx")
	if f.Term() != 7 || f.content.stoppedAs != idOf("a") {
		t.Errorf("%+v", f.content)
	}
	f = f.reopen("a", State{Strict: true, HasLog: true, Led: true, Term: 20, Voters: []string{"a"}})
	wantFormer(t, f, "")
	led := term{number: 20, node: logTerm}
	want := content{term: led, history: history{[]uint64{5, 8}, epoch{term: led}, []uint64{idOf("a")}, true}, enrolled: true}
	if !reflect.DeepEqual(f.content, want) {
		t.Errorf("got %+v, want %+v", f.content, want)
	}
}

func TestAClusterWithoutStrictLimitsHasNoFormerVoters(t *testing.T) {
	wantFormer(t, open("a", elected(t, "abc", "")).reopen("a", State{}), "")
}

func TestARenamedNodeDoesNotWaitForItself(t *testing.T) {
	wantFormer(t, open("d", elected(t, "abc", "a")), "bcdx")
	wantFormer(t, open("d", elected(t, "abc", "")), "abcx")
}

func TestAnEmptyNodeInheritsTheFormerVoters(t *testing.T) {
	f := open("b", filepath.Join(t.TempDir(), "term"))
	for _, voters := range []string{"abc", "ad"} {
		if err := f.Inherit(open("a", elected(t, voters, "")).Election()); err != nil {
			t.Fatal(err)
		}
	}
	wantFormer(t, f.reopen("b", State{Strict: true, Established: true}), "acx")
	if f.Inherit([]byte("garbage")) == nil {
		t.Error("garbage is accepted")
	}
}
