// Package wallclock keeps quotas from resetting in the middle of a test that runs on the real clock.
//
// The functions that start nodes for tests call it, so a test rarely has to. It covers windows of
// whole hours and longer. A test with a shorter window must run in virtual time, or pass wherever
// the window ends.
//
// It imports only the standard library, because the tests of node/client depend on it and must not
// add modules to a user's build.
package wallclock

import (
	"path"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"time"
)

// How long a test may take on a busy machine. Hours end so often that only short tests may have
// such windows.
const (
	beforeMidnight = 5 * time.Minute
	beforeHour     = time.Minute
)

var (
	windowField  = regexp.MustCompile(`\bwindow: (\w+)(.*sliding: true)?`)
	zoneField    = regexp.MustCompile(`\btime_zone: ([\w/+-]+)`)
	daysOrLonger = regexp.MustCompile(`^(day|week|month|year|\d+d)$`)
	wholeHours   = regexp.MustCompile(`^(?:hour|([1-9]\d*)h)$`)
)

// AvoidResets calls AvoidReset for the fixed windows in a config file, or in a page that contains
// config files.
func AvoidResets(t testing.TB, config string) {
	t.Helper()
	for _, window := range windowField.FindAllStringSubmatch(config, -1) {
		if window[2] != "" {
			continue
		}
		AvoidReset(t, window[1], "")
		for _, zone := range zoneField.FindAllStringSubmatch(config, -1) {
			AvoidReset(t, window[1], zone[1])
		}
	}
}

// AvoidReset waits for the next window if the current one may end during the test. The window and
// the zone are written as in a config file; the zone "" is UTC. Only the first call of a test and
// its subtests can wait, because nodes that started earlier may have counted requests since.
func AvoidReset(t testing.TB, window, zone string) {
	t.Helper()
	location, err := time.LoadLocation(zone)
	if err != nil {
		return // the node reports it
	}
	end, margin := nextEnd(window, time.Now().In(location))
	if margin == 0 || !isFirstCall(t, end) {
		return
	}
	if left := time.Until(end); left < margin {
		t.Logf("waiting %v, because the window %q may end then", left.Round(time.Second), window)
		time.Sleep(left + time.Second)
	}
}

// nextEnd returns when a window may end next, and how long before that no test should start. The
// margin is 0 for a window that is not covered.
func nextEnd(window string, now time.Time) (end time.Time, margin time.Duration) {
	if daysOrLonger.MatchString(window) { // every midnight counts, which saves a calendar
		return time.Date(now.Year(), now.Month(), now.Day()+1, 0, 0, 0, 0, now.Location()), beforeMidnight
	}
	match := wholeHours.FindStringSubmatch(window)
	if match == nil {
		return time.Time{}, 0
	}
	length := time.Hour
	if hours, err := strconv.Atoi(match[1]); err == nil {
		length *= time.Duration(hours)
	}
	first := time.Date(2000, 1, 1, 0, 0, 0, 0, now.Location()) // as in package crdt
	return first.Add(now.Sub(first).Truncate(length) + length), beforeHour
}

// checked has a key for each end of a window that a running test has checked.
var checked sync.Map

type check struct {
	test string
	end  int64 // Unix time
}

// isFirstCall reports whether neither the test nor one of its parents has checked this end before.
func isFirstCall(t testing.TB, end time.Time) bool {
	for name := t.Name(); name != "."; name = path.Dir(name) {
		if _, found := checked.Load(check{name, end.Unix()}); found {
			return false
		}
	}
	key := check{t.Name(), end.Unix()}
	checked.Store(key, true)
	t.Cleanup(func() { checked.Delete(key) })
	return true
}
