package ctl

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"
)

// inEmptyShell moves to a new directory, and clears the variables of the commands. It returns a
// function that writes files.
func inEmptyShell(t *testing.T) func(name, text string) {
	t.Chdir(t.TempDir())
	usual, app := defaultAddr, httptest.NewServer(http.NotFoundHandler())
	defaultAddr = app.URL
	t.Cleanup(func() {
		app.Close()
		defaultAddr = usual
	})
	for _, name := range []string{"ADDR", "ADMIN_TOKEN", "API_TOKEN", "DATA_DIR", "TLS_CA", "TLS_CERT", "TLS_KEY"} {
		t.Setenv("OPENCLAW_"+name, "")
		if err := os.Unsetenv("OPENCLAW_" + name); err != nil {
			t.Fatal(err)
		}
	}
	return func(name, text string) {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func expectOutput(t *testing.T, command string, code int, says string) {
	t.Helper()
	var out bytes.Buffer
	if got := run(t.Context(), strings.Fields(command), &out, &out); got != code || !strings.Contains(out.String(), says) {
		t.Errorf("%s: exit %d, want %d and %q\n%s", command, got, code, says, &out)
	}
}

func TestCommandsFindANodeWithTLS(t *testing.T) {
	write := inEmptyShell(t)
	certify(t, ".")
	write("edge.yaml", "limits: [{name: api, capacity: 5, refill_rate: 1}]\ntls: {cert: node.pem, key: node.key}\n")
	_, _, stop := startNode(t, ".")
	defer stop()
	if err := os.Symlink("data", "openclaw-data"); err != nil {
		t.Fatal(err)
	}
	expectOutput(t, "snapshot", 0, "")
	expectOutput(t, "snapshot --tls-ca ca.pem", 0, "")
	expectOutput(t, "snapshot --tls-ca other-ca.pem", 1, "failed to verify")
	expectOutput(t, "snapshot --addr 127.0.0.1:1", 1, "connection refused")

	before := readLocalNode("data").Fingerprint
	certify(t, ".")
	expectOutput(t, "reload", 0, "")
	for deadline := time.Now().Add(time.Minute); readLocalNode("data").Fingerprint == before && time.Now().Before(deadline); {
		time.Sleep(10 * time.Millisecond)
	}
	write("node.pem", "damaged")
	expectOutput(t, "snapshot", 0, "")

	// A node at the default address still gets the commands.
	dir := t.TempDir()
	write(dir+"/edge.yaml", "limits: [{name: other, capacity: 5, refill_rate: 1}]")
	_, at, stopOther := startNode(t, dir)
	defer stopOther()
	defaultAddr = "http://" + at.HTTP
	expectOutput(t, "take other ann", 0, "allowed")
}

func TestTheDataDirectoryLeadsToNoOtherServer(t *testing.T) {
	write := inEmptyShell(t)
	other := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("another server got the request") }))
	write("addresses.json", fmt.Sprintf(`{"http": %q, "tls_sha256": "00"}`, other.Listener.Addr()))
	expectOutput(t, "snapshot --data-dir .", 1, "failed to verify")

	other.Close()
	if n := findLocalNode(t.Context(), &flags{Addr: autoAddr, DataDir: "."}); n != nil {
		t.Errorf("a crashed node is used: %+v", n)
	}
	write("addresses.json", `{"http": "203.0.113.254:8080"}`)
	if n := readLocalNode("."); n != nil {
		t.Errorf("another machine is used: %+v", n)
	}
}

func TestADataDirectoryWithoutItsNodeLeadsToNoOtherNode(t *testing.T) {
	write := inEmptyShell(t)
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("another node got the request") }))
	defer other.Close()
	defaultAddr = other.URL
	expectNoNode := func(dir string) {
		t.Helper()
		for _, command := range []string{"health --ready", "status", "plan block org=acme abuse", "backup edge.backup"} {
			expectOutput(t, command+" --data-dir "+dir, 1, "no running node was found in the data directory "+dir)
		}
		expectOutput(t, "keygen --data-dir "+dir, 0, "")
	}
	expectNoNode("misspelled")
	write("lock", "")
	expectNoNode(".") // it has stopped
	write("addresses.json", `{"http": "127.0.0.1:1"}`)
	expectNoNode(".") // it has crashed
	write("addresses.json", fmt.Sprintf(`{"http": %q}`, other.Listener.Addr()))
	expectNoNode(".") // the other node has taken its port
}

func TestASessionFindsANodeThatStartsLater(t *testing.T) {
	write := inEmptyShell(t)
	s, err := newSession(t.Context(), &flags{Addr: autoAddr, DataDir: "data", Timeout: time.Minute}, io.Discard, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	write("edge.yaml", "limits: [{name: api, capacity: 5, refill_rate: 1}]")
	_, _, stop := startNode(t, ".")
	defer stop()
	if _, _, err := s.call("POST", "/-/snapshot"); err != nil {
		t.Error(err)
	}
}

func TestACommandNamesTheNodeThatItChose(t *testing.T) {
	write := inEmptyShell(t)
	write("edge.yaml", "limits: [{name: api, capacity: 5, refill_rate: 1}]")
	_, at, stop := startNode(t, ".")
	defer stop()
	if err := os.Symlink("data", "openclaw-data"); err != nil {
		t.Fatal(err)
	}
	expect := func(command, want string) {
		t.Helper()
		var out, errs bytes.Buffer
		if code := run(t.Context(), strings.Fields(command), &out, &errs); code != 0 || errs.String() != want || strings.Contains(out.String(), "using") {
			t.Errorf("%s: exit %d, output %q, errors %q, want %q", command, code, &out, &errs, want)
		}
	}
	expect("health", "openclaw-edge: using the node at http://"+at.HTTP+", whose data directory is openclaw-data\n")
	expect("health --data-dir data", "")
	expect("health --addr "+at.HTTP, "")
	expect("completion bash", "")
	defaultAddr = "http://" + at.HTTP
	expect("health", "")
}
