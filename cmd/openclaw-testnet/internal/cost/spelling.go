package cost

import (
	"cmp"
	"os"

	"go.yaml.in/yaml/v4"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
)

// spelling is the rates and windows of a config file as text. A definition has only their values,
// in which 600/m and 10 are the same.
type spelling struct {
	Limits []spelledLimit
	Plans  map[string]map[string]spelledLimit
}

type spelledLimit struct {
	Name, Window string
	Rate         string `yaml:"refill_rate"`
}

// readSpelling returns what it can read of a valid config file. The rest is printed in a standard form.
func readSpelling(path string) (s spelling) {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() { // a pipe cannot be read again
		return s
	}
	if text, err := config.ReadFile(path); err == nil {
		_ = yaml.Unmarshal(text, &s) // reports and skips the plan entries that are only a capacity
	}
	return s
}

func (s spelling) limit(name string) spelledLimit {
	for _, l := range s.Limits {
		if l.Name == name {
			return l
		}
	}
	return spelledLimit{}
}

func (s spelling) rate(d *crdt.Definition, plan string) string {
	return cmp.Or(s.Plans[plan][d.Name].Rate, s.limit(d.Name).Rate, cmp.Or(d.Rate, d.MaxRate).String())
}

func (s spelling) window(d *crdt.Definition) string {
	if d.Sliding > 0 {
		return cmp.Or(s.limit(d.Name).Window, elapsed(d.Sliding))
	}
	return cmp.Or(s.limit(d.Name).Window, d.Interval().String())
}
