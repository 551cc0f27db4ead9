package redis

import (
	"strings"
	"testing"

	"github.com/openclaw/edge/node/internal/lifecycle/startup"
)

// The replies of a loading node are those of Redis 7.
func TestHealthChecksFailWhileTheNodeLoads(t *testing.T) {
	const loading = "-LOADING Redis is loading the dataset in memory "
	for isLoading, want := range map[bool]string{
		true:  loading + loading + "$1 a $… loading:1 …",
		false: "+PONG $1 a $1 a $… loading:0 …",
	} {
		var out strings.Builder
		s := newPort(t).session(strings.NewReader("PING\nPING a\nECHO a\nINFO\n"), &out)
		s.start = new(startup.Gate)
		s.start.Set(startup.Data{IsLoading: isLoading})
		s.serve(t.Context())
		if got := strings.ReplaceAll(out.String(), "\r\n", " "); !matches(got, want) {
			t.Errorf("loading=%v: got %s, want %s", isLoading, got, want)
		}
	}
}
