package accesslog

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// linesAt returns a log with one line for each time offset. Each line's target is name followed by
// the line number.
func linesAt(name string, offsets ...time.Duration) string {
	var b strings.Builder
	for i, offset := range offsets {
		at := time.Date(2030, 6, 1, 0, 0, 0, 0, time.UTC).Add(offset)
		fmt.Fprintf(&b, `{"time_iso8601":%q,"request_uri":"/%s%d"}`+"\n", at.Format(time.RFC3339Nano), name, i+1)
	}
	return b.String()
}

func openAll(t testing.TB, texts ...string) (logs []*Log) {
	t.Helper()
	for _, text := range texts {
		log, err := Open("log", strings.NewReader(text), Config{Target: true})
		if err != nil {
			t.Fatal(err)
		}
		logs = append(logs, log)
	}
	return logs
}

func targets(ctx context.Context, logs []*Log) (string, error) {
	var all string
	err := Merge(ctx, logs, func(e *Entry) { all += e.Target })
	return all, err
}

func gzipped(text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	w.Write([]byte(text))
	w.Close()
	return b.String()
}

func TestLogsAreMergedAndSortedWithinFiveMinutes(t *testing.T) {
	const m, ms = time.Minute, time.Millisecond
	logs := openAll(t, linesAt("a", 2*ms, 1*ms, 6*m, 1*m, 1*m-ms, 6*m), linesAt("b", 0, 1*m, 60*m), "")
	got, err := targets(t.Context(), logs)
	if want := "/b1/a2/a1/a4/b2/a3/a6/b3"; got != want || err != nil {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
	if a := logs[0]; a.Late != 1 || a.FirstLate != 5 || a.FirstAhead != 3 {
		t.Errorf("%d late from line %d, behind line %d; want only line 5, behind line 3", a.Late, a.FirstLate, a.FirstAhead)
	}
}

func TestABusyLogIsSortedWithinItsMemory(t *testing.T) {
	logs := openAll(t, linesAt("a", 2*time.Second, time.Second, 3*time.Second, 0))
	logs[0].maxSize = 2 * sizeOf(&Entry{Target: "/a1"})
	got, err := targets(t.Context(), logs)
	if got != "/a2/a1/a3" || logs[0].Late != 1 || err != nil {
		t.Errorf("got %s, %v, with %d late", got, err, logs[0].Late)
	}
}

func TestALineOverOneMegabyteIsSkipped(t *testing.T) {
	line := strings.TrimSpace(linesAt("a", 0))
	padded := func(size int) string { return strings.Repeat(" ", size-len(line)) + line }
	logs := openAll(t, padded(maxLine)+"\r\n"+padded(maxLine+1)+"\n"+line+"\n"+padded(3*maxLine))
	got, err := targets(t.Context(), logs)
	if l := logs[0]; got != "/a1/a1" || l.Lines != 4 || l.Skipped != 2 || err != nil {
		t.Errorf("got %s, %v, with %d of %d lines skipped", got, err, l.Skipped, l.Lines)
	}
}

func TestUnreadableFilesAreExplained(t *testing.T) {
	whole := gzipped(linesAt("a", 0, 1, 2))
	for text, want := range map[string]string{
		whole[:5]:                        "truncated",
		whole[:len(whole)-20]:            "truncated",
		whole[:len(whole)-4] + "size":    "damaged",
		whole + "text after the stream":  "damaged",
		"[\n  {\"msec\": 1906538400}\n]": "JSON array",
		"\x28\xb5\x2f\xfdabc":            "the format zst",
	} {
		log, err := Open("log", strings.NewReader(text), Config{})
		if err == nil {
			_, err = targets(t.Context(), []*Log{log})
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}

func TestMergeEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := targets(ctx, openAll(t, linesAt("a", 0))); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

// Every line is either visited, skipped or counted as late, and the visited entries are in time order.
func FuzzLog(f *testing.F) {
	text := linesAt("a", time.Hour, 0, time.Hour-1) + "192.0.2.1 - - " + get + "\r\n\n"
	for _, seed := range []string{text, gzipped(text), "\xff\xfea\x00\n\x00"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		log, err := Open("log", strings.NewReader(text), everything(nil))
		if err != nil {
			return
		}
		var times []int64
		err = Merge(t.Context(), []*Log{log}, func(e *Entry) { times = append(times, e.Time) })
		if !slices.IsSorted(times) || err == nil && len(times)+log.Skipped+log.Late != log.Lines {
			t.Errorf("played %v of %d lines, with %d skipped and %d late", times, log.Lines, log.Skipped, log.Late)
		}
	})
}
