package durable

import (
	"bytes"
	"os"
	"slices"
	"strings"
	"testing"
)

// journalWith returns a closed journal with synced entries, and the content of its file.
func journalWith(t *testing.T, entries ...string) (*Journal, []byte) {
	j, _ := reopen(t.TempDir())
	defer j.Close()
	for _, entry := range entries {
		must(t, j.append([]byte(entry)))
	}
	b, err := os.ReadFile(j.path(0))
	must(t, err)
	return j, b
}

func TestAFlippedByteLosesAtMostItsOwnEntry(t *testing.T) {
	entries := []string{"one", "two", "six"}
	const size = recordHeader + 3
	j, whole := journalWith(t, entries...)
	for i := range whole {
		want := slices.Clone(entries)
		if at := i - len(fileMagic); at >= 0 && at%size/4 != 1 { // damage loses the entry, except in the length field, which is repaired
			want = slices.Delete(want, at/size, at/size+1)
		}
		for _, bits := range []byte{2, 255} {
			b := bytes.Clone(whole)
			b[i] ^= bits
			must(t, os.WriteFile(j.path(0), b, 0o600))
			wantEntries(t, j.dir, want...)
		}
	}
}

func TestEntriesBehindDamagedSectorsAreRecovered(t *testing.T) {
	entries := slices.Repeat([]string{strings.Repeat("x", maxEntry)}, 9)
	j, b := journalWith(t, entries...)
	clear(b[maxEntry:][:4096])
	must(t, os.WriteFile(j.path(0), b, 0o600))
	if _, got := reopen(j.dir); !slices.Equal(got, entries[2:]) {
		t.Errorf("%d entries, want 7", len(got))
	}
}

func TestAKeyThatLooksLikeARecordIsNotReplayed(t *testing.T) {
	j, b := journalWith(t, "first")
	b = appendRecord(b, append(appendRecord(nil, []byte("key")), "rest"...))
	for _, end := range []string{"", "?"} { // a truncated record, and one with a corrupt last byte
		must(t, os.WriteFile(j.path(0), append(b[:len(b)-1], end...), 0o600))
		wantEntries(t, j.dir, "first")
	}
}

func TestAFileWithADamagedStartIsReplayedWithoutTheManifest(t *testing.T) {
	j, b := journalWith(t, "first", "second")
	clear(b[:len(fileMagic)+recordHeader])
	must(t, os.WriteFile(j.path(0), b, 0o600))
	must(t, os.Remove(j.manifest.path))
	wantEntries(t, j.dir, "second")
}
