package gossip

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
)

// A normal shutdown logs no warning, on the stopping node or on its peers. A network that refuses
// packets does cause a warning.
func TestAnOrdinaryStopIsNotWarnedOf(t *testing.T) {
	log := new(bytes.Buffer)
	w := logWriter{&Gossip{cfg: Config{Logger: slog.New(slog.NewTextHandler(log, nil))}}}
	for _, line := range []string{
		"[ERR] memberlist: Failed to send gossip to 127.0.0.1:7946: write udp 127.0.0.1:7947->127.0.0.1:7946: use of closed network connection",
		"[ERR] memberlist: Failed fallback TCP ping: EOF",
	} {
		if _, err := w.Write([]byte(line)); err != nil || log.Len() > 0 {
			t.Errorf("%v: %s", err, log)
		}
	}
	if _, err := w.Write([]byte("[ERR] memberlist: Failed to send gossip to 127.0.0.1:7946: write udp: operation not permitted")); err != nil || !strings.Contains(log.String(), "WARN") {
		t.Errorf("%v: %s", err, log)
	}
}
