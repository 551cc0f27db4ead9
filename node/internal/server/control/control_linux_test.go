package control

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"testing"

	"github.com/openclaw/edge/node/api"
)

func TestAChangedVariableNeedsARestart(t *testing.T) {
	t.Setenv("TEST_TOKEN", "old")
	t.Setenv("TEST_SAME", "same")
	s := &Server{Variables: []string{"", "TEST_SAME", "TEST_TOKEN"}, Reload: func() (api.Reloaded, error) { return api.Reloaded{Version: 3}, nil }}
	if err := s.Listen(); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	serving.Go(func() { s.Run(ctx) })
	defer serving.Wait()
	defer stop()
	for value, want := range map[string]api.Reloaded{"old": {Version: 3}, "old,new": {Version: 3, Restart: true, RestartFor: "TEST_TOKEN"}} {
		t.Setenv("TEST_TOKEN", value)
		if got, err := Reload(ctx, os.Getpid()); got != want || err != nil {
			t.Errorf("%s: got %+v, %v", value, got, err)
		}
	}
	t.Setenv("TEST_TOKEN", "old")
	t.Setenv("OPENCLAW_ADDR", "for the command")
	t.Setenv("OPENCLAW_DATA_DIR", "for the command")
	t.Setenv("OPENCLAW_LOG_FILE", "new")
	if got, err := Reload(ctx, os.Getpid()); got.RestartFor != "OPENCLAW_LOG_FILE" || err != nil {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestASocketOfAnotherProcessIsNoNode(t *testing.T) {
	l, err := net.Listen("unix", socketName(-os.Getpid()))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if _, err := Reload(t.Context(), -os.Getpid()); !errors.Is(err, ErrNoNode) {
		t.Error(err)
	}
}
