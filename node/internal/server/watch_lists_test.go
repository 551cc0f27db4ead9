package server

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
)

func TestAnEditedAddressListIsReloaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second := filepath.Join(t.TempDir(), "a.txt"), filepath.Join(t.TempDir(), "b.txt")
		naming := func(list string) string {
			return fmt.Sprintf("networks: {bots: {file: %q}}\nlimits: [{name: a, key: ip, capacity: 1, window: day, exempt: bots}]", list)
		}
		fixture.WriteFile(t, first, "192.0.2.1")
		c := fixture.FileConfig(t, naming(first))
		s := newTestServer(t, c)
		s.reload.poller = newFilePoller(s.reload.files())
		go s.reload.watch(t.Context(), nil, nil, nil)
		for _, step := range []struct{ path, text, active, fault string }{
			{first, "192.0.2.22", "192.0.2.22", ""},
			{first, "<html>", "192.0.2.22", "a.txt:1:"},
			{first, "192.0.2.22", "192.0.2.22", ""},
			{c.File, naming(second), "192.0.2.22", "b.txt"},
			{second, "192.0.2.3", "192.0.2.3", ""},
		} {
			synctest.Wait()
			fixture.WriteFile(t, step.path, step.text)
			time.Sleep(8 * pollEvery)
			limits, _ := s.API.Limiter.Limits()
			active, fault := limits[0].Exempt[0].Addr().String(), s.Applier.Judge.Fault()
			if active != step.active || !strings.Contains(fault, step.fault) || (fault == "") != (step.fault == "") {
				t.Fatalf("%+v: %s is exempt, and the fault is %q", step, active, fault)
			}
		}
	})
}
