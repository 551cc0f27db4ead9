package sliding

import (
	"fmt"
	"runtime"
	"testing"
	"time"
)

const today = 1_800_000_000 * time.Second

// busyLog returns a log in which each writer has some takes of one token in each cell, and the time
// of the last take. A log with all 33 cells has been in use for two windows.
func busyLog(cells, writers, takes int) (l *Log, now time.Duration) {
	l = new(Log)
	step := minute.step()
	if cells == 33 {
		cells *= 2
	}
	for i := range cells {
		for j := range takes {
			now = today - today%step + time.Duration(i)*step + step/4 + step/2*time.Duration(j)/time.Duration(takes)
			l.Expire(minute, now)
			for run := range uint64(writers) {
				l.Add(minute, now, Writer{run + 1, 1}, 1000)
			}
		}
		l.MarkSent(now)
	}
	return l, now
}

func heapPerLog(n, cells, writers, takes int) float64 {
	heap := func() float64 {
		runtime.GC()
		runtime.GC() // empties the pools
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc)
	}
	logs := make([]*Log, n)
	before := heap()
	for i := range logs {
		logs[i], _ = busyLog(cells, writers, takes)
	}
	defer runtime.KeepAlive(logs)
	return (heap() - before) / float64(n)
}

// BenchmarkMemory reports the heap for a log in each of whose cells several nodes have takes. Run
// it with -benchtime 1x.
func BenchmarkMemory(b *testing.B) {
	for _, nodes := range []int{1, 3, 5} {
		for _, cells := range []int{1, 5, 16, 33} {
			for _, takes := range []int{1, 20} {
				b.Run(fmt.Sprintf("nodes=%d/cells=%d/takes=%d", nodes, cells, takes), func(b *testing.B) {
					for b.Loop() {
						l, _ := busyLog(cells, nodes, takes)
						b.ReportMetric(heapPerLog(1000, cells, nodes, takes), "B/key")
						b.ReportMetric(float64(l.Bytes()), "counted-B/key")
						b.ReportMetric(float64(len(l.Append(nil))), "encoded-B/key")
					}
					b.ReportMetric(0, "ns/op")
				})
			}
		}
	}
}

// BenchmarkFullLog measures the operations on a log with all its cells and three writers.
func BenchmarkFullLog(b *testing.B) {
	var l *Log
	var now time.Duration
	run := func(name string, op func()) {
		b.Run(name, func(b *testing.B) {
			l, now = busyLog(33, 3, 3)
			b.ReportAllocs()
			for b.Loop() {
				op()
			}
		})
	}
	take := func() {
		l.Expire(minute, now)
		l.Add(minute, now, a, min(1000, l.Total()))
	}
	run("take", take)
	run("new-cell", func() {
		now += minute.step()
		take()
	})
	run("denial", func() {
		l.Expire(minute, now)
		l.Wait(minute, now, l.Used(minute, now)-1000)
		l.UntilEmpty(minute, now)
	})
	run("send", func() {
		l.MarkSent(now)
		l.TakenBy(a.Run, now)
	})
	peer, last := busyLog(33, 3, 3)
	for _, cells := range []time.Duration{1, 2, 4, 33} {
		update := peer.TakenBy(a.Run, last-(cells-1)*minute.step())
		run(fmt.Sprintf("join-%d", cells), func() { l.Join(update) })
	}
	run("refund", func() { l.Refund(minute, now, a, Take{now - 9*minute.step(), 1}) })
	run("hash", func() { l.Hash() })
	run("encode", func() { l.Append(nil) })
	whole, newest := peer.Append(nil), peer.TakenBy(a.Run, last).Append(nil)
	run("decode-1", func() { Decode(newest) })
	run("decode-33", func() { Decode(whole) })
}
