package listen

import (
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"
)

func TestOnlyAStaleSocketIsReplaced(t *testing.T) {
	t.Chdir(t.TempDir())
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	open := func(path string) (net.Listener, error) {
		return OnSocket(path, 0o662, NewRefused(), slog.New(slog.DiscardHandler))
	}
	old, err := net.ListenUnix("unix", &net.UnixAddr{Name: "socket"})
	must(err)
	must(os.WriteFile("file", nil, 0o600))
	must(os.Mkdir("directory", 0o700))
	must(os.Symlink("nowhere", "link"))
	for path, want := range map[string]string{"socket": "in use", "file": "not a socket", "directory": "not a socket", "link": "not a socket"} {
		if _, err := open(path); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
		_, err := os.Lstat(path)
		must(err)
	}

	old.SetUnlinkOnClose(false)
	old.Close()
	l, err := open("socket")
	must(err)
	if info, err := os.Stat("socket"); err != nil || info.Mode().Perm() != 0o662 {
		t.Errorf("got %v, %v, want mode 0662", info, err)
	}
	client, err := net.DialUnix("unix", &net.UnixAddr{Name: "192.0.2.1:80"}, &net.UnixAddr{Name: "socket"})
	must(err)
	defer client.Close()
	c, err := l.Accept()
	must(err)
	defer c.Close()
	if got := c.RemoteAddr().String(); got != "127.0.0.1:0" {
		t.Errorf("the peer is %s", got)
	}
	l.Close()
	if _, err := os.Lstat("socket"); err == nil {
		t.Error("Close left the socket")
	}
}
