package deploy_test

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

// These tests cover the settings of a site that a shipped file cannot live with, and the manual's
// recipes for them.

// nginx would otherwise replace the site's access control with the check, and serve strangers.
func TestNginxRejectsAccessControlThatTheFileWouldTurnOff(t *testing.T) {
	binary := tier.Tool(t, "nginx")
	for _, p := range []proxy{proxied[0], nginxBasic} {
		w := newProxied(t, &p, binary)
		for _, line := range []string{"auth_request /sso;", "satisfy any;"} {
			for _, text := range []string{line + w.shipped, w.shipped + line, w.edited("\n    listen ", "\n"+line+" listen ")} {
				if out := w.nginxTest(text); !strings.Contains(out, "directive is duplicate") {
					t.Errorf("%s with %s: %s", p.file, line, out)
				}
			}
		}
	}
}

func TestNginxInFrontOfASiteKeepsItsSchemeAndPort(t *testing.T) {
	w := newProxied(t, &proxied[0], tier.Tool(t, "nginx"))
	secure := process.FreeAddr(t)
	_, port, _ := net.SplitHostPort(secure)
	certificate := fmt.Sprintf("ssl_certificate %[1]s.pem; ssl_certificate_key %[1]s.key;", filepath.Join(initCluster(t), "edge-1.example/edge"))
	w.shipped = inFrontOfNginx(w)
	w.with(append([]string{
		"<http>", "ssl_protocols TLSv1.3;", "APP", w.api.Listener.Addr().String(),
		"\n    listen ", "\nlisten " + secure + " ssl; " + certificate + " listen ",
		"<server>", "listen 127.0.0.2:" + port + " ssl; " + certificate + `
			if ($scheme = http) { return 301 https://$host/; }
			return 200 "$scheme $server_port $remote_addr";`,
	}, longTimeouts...)...)

	client := from("127.0.0.3")
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	client.Transport.(*http.Transport).TLSClientConfig = &tls.Config{InsecureSkipVerify: true}
	if r := w.call(client, "GET", "/", ""); r.status != 301 {
		t.Errorf("plain HTTP: %+v, want the site's redirect", r)
	}
	w.url = "https://" + secure
	r := w.call(client, "GET", "/", "")
	w.stands(r, "per-ip", 1)
	if want := "https " + port + " 127.0.0.3"; r.body != want {
		t.Errorf("the site saw %q, want %q", r.body, want)
	}
}

func TestCaddyExemptsItsRelayFromGlobalServerOptions(t *testing.T) {
	w := newProxied(t, &proxied[2], tier.Tool(t, "caddy"))
	// The site's own listener is exempt, because it has no TLS.
	global := "{\nservers {\nlistener_wrappers {\nhttp_redirect\ntls\n}\n}\nservers :" + w.url[strings.LastIndex(w.url, ":")+1:] + " {\n}\n<relay>}\n"
	w.shipped = global + w.shipped
	w.with(append([]string{"<relay>", ""}, longTimeouts...)...)
	if r := w.call(from("127.0.0.2"), "GET", "/", ""); r.status != 500 || !strings.Contains(r.body, "servers options") {
		t.Errorf("without the recipe: %+v, want 500 with the cause", r)
	}
	recipe := strings.ReplaceAll(w.recipes("Add the limit to an existing site")[0], "127.0.0.1:8089", w.inner)
	w.with(append([]string{"<relay>", recipe}, longTimeouts...)...)
	w.stands(w.call(from("127.0.0.2"), "GET", "/", ""), "per-ip", 0)
}

func TestHAProxyKeepsConnectionsForItsChecks(t *testing.T) {
	w := newProxied(t, &proxied[1], tier.Tool(t, "haproxy"))
	const connections = 40 // a hundredth of the manual's
	recipe := strings.Replace(w.recipes("Add the limit to an existing site")[0], "00\n", "\n", 1)
	w.with(append([]string{"\nglobal\n", fmt.Sprintf("\nglobal\nmaxconn %d\n", connections), "\nfrontend public\n", "\nfrontend public\n" + recipe}, longTimeouts...)...)
	visitors := make([]net.Conn, connections)
	for i := range visitors {
		conn, err := net.Dial("tcp", strings.TrimPrefix(w.url, "http://"))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		visitors[i] = conn
	}
	for _, conn := range visitors {
		fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: shop.example\r\nConnection: close\r\n\r\n")
	}
	for i, conn := range visitors {
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatal(err)
		}
		if r := read(t, resp); r.header.Get("RateLimit") == "" {
			t.Fatalf("visitor %d was not checked: %+v", i, r)
		}
		_ = conn.Close()
	}
}
