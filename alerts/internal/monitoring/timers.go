package monitoring

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/common/model"
)

// Speed divides the timers of the rules and routes. The nodes' timers are unchanged. At 10, a range
// of one minute lasts 6 s, which outlasts the stalls of a busy machine.
const Speed = 10

const duration = `(?:\d+(?:ms|[smhdw]))+`

var (
	// A range, a subquery, an offset, or a setting such as for, keep_firing_for, group_wait or
	// repeat_interval.
	timer     = regexp.MustCompile(`\[` + duration + `(?::(?:` + duration + `)?)?\]|(?:\boffset|(?:for|interval|group_wait):) +"?` + duration + `\b`)
	durations = regexp.MustCompile(duration)
)

// minGroupWait lets an alert for a cause join the first notification although a scrape or an
// evaluation was late.
const minGroupWait = 4 * time.Second

// faster divides the timers in a rule file or an Alertmanager configuration by Speed.
func faster(text string) string {
	return timer.ReplaceAllStringFunc(text, func(found string) string {
		return durations.ReplaceAllStringFunc(found, func(shipped string) string {
			parsed, _ := model.ParseDuration(shipped) // Prometheus reads the shipped files with it too
			d := time.Duration(parsed) / Speed
			if d > 0 && strings.HasPrefix(found, "group_wait") {
				d = max(d, minGroupWait)
			}
			return strconv.FormatInt(d.Milliseconds(), 10) + "ms"
		})
	})
}
