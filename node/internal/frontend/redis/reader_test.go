package redis

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

// commands reads all commands of a stream, and the error that ends it.
func commands(src io.Reader) (all []string, err error) {
	r := &reader{src: src}
	for {
		words, err := r.next()
		if err != nil {
			return all, err
		}
		if words != nil {
			all = append(all, string(bytes.Join(words, []byte("|"))))
		} else if err := r.fill(); err != nil {
			return all, err
		}
	}
}

// The parsed commands do not depend on how the stream is split into packets.
func TestCommandsAreRead(t *testing.T) {
	const stream = "*2\r\n$4\r\nTAKE\r\n$5\r\na\r\nbc\r\n*0\r\n\r\nTAKE api  alice\r\nPING\n*1\r\n$0\r\n\r\n*2\r\n$3\r\nGET"
	want := []string{"TAKE|a\r\nbc", "TAKE|api|alice", "PING", ""}
	for name, src := range map[string]io.Reader{"at once": strings.NewReader(stream), "byte by byte": iotest.OneByteReader(strings.NewReader(stream))} {
		if got, err := commands(src); !errors.Is(err, io.EOF) || !slices.Equal(got, want) {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

// Oversized or malformed input ends the connection immediately.
func TestWhatIsNoCommandIsRefused(t *testing.T) {
	for name, stream := range map[string]string{
		"too many words":     "*25\r\n",
		"in one line":        strings.Repeat("a ", 25) + "\n",
		"a long word":        "*1\r\n$9000\r\n",
		"an endless line":    strings.Repeat("a", 9000),
		"an endless number":  "*1\r\n$" + strings.Repeat("0", 9000),
		"a nested command":   "*1\r\n*1\r\n*1\r\n",
		"less than nothing":  "*-1\r\n",
		"a number of no":     "*\r\n",
		"no end of the word": "*1\r\n$1\r\nabc",
		"all words together": "*24\r\n" + strings.Repeat("$400\r\n"+strings.Repeat("a", 400)+"\r\n", 24),
	} {
		if got, err := commands(strings.NewReader(stream)); !errors.Is(err, errCommand) || len(got) > 0 {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

// FuzzReader checks that the reader does not panic, and parses the same commands when the stream
// arrives byte by byte.
func FuzzReader(f *testing.F) {
	f.Add([]byte("*2\r\n$4\r\nTAKE\r\n$5\r\nalice\r\nTAKE api alice\r\n"))
	f.Add([]byte("*1\r\n$0\r\n\r\n*0\r\n"))
	f.Fuzz(func(t *testing.T, stream []byte) {
		once, err := commands(bytes.NewReader(stream))
		slowly, err2 := commands(iotest.OneByteReader(bytes.NewReader(stream)))
		if !slices.Equal(once, slowly) || !errors.Is(err, err2) {
			t.Errorf("%q, %v; byte by byte %q, %v", once, err, slowly, err2)
		}
	})
}
