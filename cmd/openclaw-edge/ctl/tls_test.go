package ctl

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
)

func TestCommandsIdentifyThemselves(t *testing.T) {
	const known = "openclaw-edge-cli" // to nodes, as handshake.Command
	inEmptyShell(t)
	node := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"status": %q}`, r.UserAgent())
	}))
	node.TLS = &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if !slices.Contains(hello.SupportedProtos, known) {
			t.Errorf("the command offers %q", hello.SupportedProtos)
		}
		return nil, nil
	}}
	node.StartTLS()
	defer node.Close()
	expectOutput(t, "health --addr "+node.URL, 0, known)
}
