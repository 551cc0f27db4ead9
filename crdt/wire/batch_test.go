package wire

import (
	"testing"

	"github.com/vmihailenco/msgpack/v5"
)

// add adds an entry that has a name and a writer.
func add(p *Packer[int, uint64], max, name int, writer uint64) bool {
	return p.Add(max, func(b []byte) []byte {
		return AppendUint(AppendUint(b, p.Names.Number(name)), p.Writers.Number(writer))
	})
}

func take(p *Packer[int, uint64]) []byte {
	return p.Take(nil, func(e *msgpack.Encoder) {
		e.EncodeUint(1)
		e.EncodeArrayLen(len(p.Names.Values))
		for _, name := range p.Names.Values {
			e.EncodeInt(int64(name))
		}
		p.EncodeWriters(e)
	})
}

// read returns the names and writers of all entries.
func read(batch []byte) (names []int, writers []uint64, err error) {
	var u Unpacker[int, uint64]
	u.Open(batch, 1)
	u.Names.Load(&u.Reader, MaxNames, func() int { return int(u.Uint(1 << 32)) })
	u.LoadWriters()
	for u.More() {
		names, writers = append(names, u.Name()), append(writers, u.Writer())
	}
	return names, writers, u.Err()
}

func TestABatchStaysWithinItsBounds(t *testing.T) {
	var p Packer[int, uint64]
	for name, c := range map[string]struct {
		most int
		add  func(i int) bool
	}{
		"names":   {MaxNames, func(i int) bool { return add(&p, 1<<20, i, 7) }},
		"writers": {MaxWriters, func(i int) bool { return add(&p, 1<<20, 7, uint64(i)) }},
		"bytes":   {5, func(int) bool { return add(&p, 9+5*2, 7, 7) }}, // nine bytes for the writer, and two for each entry
	} {
		n := 0
		for c.add(n) {
			n++
		}
		names, writers, err := read(take(&p))
		if n != c.most || len(names) != n || len(writers) != n || err != nil {
			t.Errorf("%s: %d entries were added, and %d read: %v; want %d", name, n, len(names), err, c.most)
		}
	}
}

func TestReferencesAreExact(t *testing.T) {
	for name, b := range map[string][]byte{
		"beyond the last name": {0x91, 5, 0x91, 7, 0, 0, 1, 0},
		"out of order":         {0x92, 5, 6, 0x91, 7, 1, 0, 0, 0},
		"a name unused":        {0x92, 5, 6, 0x91, 7, 0, 0},
		"a name twice":         {0x92, 5, 5, 0x91, 7, 0, 0, 1, 0},
		"no entry":             {0x90, 0x90},
	} {
		if names, _, err := read(b); err == nil {
			t.Errorf("%s: read as %v", name, names)
		}
	}
}
