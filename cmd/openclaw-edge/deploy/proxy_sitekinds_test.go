package deploy_test

import (
	"compress/gzip"
	"io"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// This file has the sites of TestAProxyFileChangesNothingButTheLimit. In their lines, APP is the
// address of the application and its sign-on service, FRONT is the public one, and DIR has siteFiles.

var (
	nginxBasic = proxy{program: "nginx", file: "nginx-basic.conf", accounts: proxied[0].accounts, args: proxied[0].args}
	allMarkers = []string{"#failover", "#token", "#cors", "#user #peruser #anon"}

	// nginx answers a return before any access check. It also checks addresses and passwords before
	// auth_request, and only the long file makes up for the passwords.
	siteKinds = []siteKind{
		{"nginx", proxied[0], nginxFeatures, allMarkers, nginxSite, insideNginx, []int{302, 403}},
		{"nginx-basic", nginxBasic, nginxFeatures, []string{"#token"}, nginxSite, insideNginx, []int{302, 401, 403}},
		{"nginx-front", proxied[0], slices.Concat(nginxConflicts, nginxFeatures), allMarkers[:3], nginxSite, inFrontOfNginx, nil},
		{"nginx-basic-front", nginxBasic, slices.Concat(nginxConflicts, nginxFeatures), []string{"#token"}, nginxSite, inFrontOfNginx, nil},
		{"haproxy", proxied[1], haproxyFeatures, allMarkers, haproxySite, insideHAProxy, nil},
		{"caddy", proxied[2], caddyFeatures, allMarkers, caddySite, insideCaddy, nil},
		{"traefik", proxied[3], traefikFeatures, []string{"#token"}, traefikSite, insideTraefik, nil},
	}
)

// edited returns the shipped file with edits, which are pairs of old and new text.
func (w *proxiedAPI) edited(oldnew ...string) string {
	w.Helper()
	w.write(w.config, w.shipped)
	for pair := range slices.Chunk(oldnew, 2) {
		w.replace(pair[0], pair[1])
	}
	return w.read()
}

// recipes returns the code blocks of a section of the proxy's page.
func (w *proxiedAPI) recipes(heading string) []string {
	w.Helper()
	_, section, found := strings.Cut(deployed(w.T, "../docs/integrations/proxies/"+w.program+".md"), "\n## "+heading)
	if !found {
		w.Fatalf("the page on %s has no section %q", w.program, heading)
	}
	section, _, _ = strings.Cut(section, "\n## ")
	return blocks(section, map[string]string{"nginx": "nginx", "caddy": "caddyfile", "haproxy": "haproxy", "traefik": "yaml"}[w.program])
}

func decompressed(t *testing.T, r reply) string {
	if r.header.Get("Content-Encoding") != "gzip" || r.body == "" {
		return r.body
	}
	reader, err := gzip.NewReader(strings.NewReader(r.body))
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(reader)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

const (
	nginxServer = `server {
listen FRONT;
proxy_http_version 1.1; proxy_set_header Host $host;
<server>
location / { proxy_pass http://APP; }
}`
	nginxSite  = "<http>\n" + nginxServer
	nginxCache = "proxy_cache pages; proxy_cache_key $scheme$host$request_uri; proxy_cache_valid any 5m;"
	nginxZone  = "proxy_cache_path DIR/cache keys_zone=pages:1m;"
	nginxSSO   = `location = /sso { internal; proxy_cache off; proxy_pass http://APP; proxy_pass_request_body off; proxy_set_header Content-Length ""; }`
	nginxLogin = "auth_basic site; auth_basic_user_file DIR/accounts;"
	nginxPage  = "location = /error.html { internal; root DIR/www; }"
)

var nginxFeatures = []siteFeature{
	feature("cache", "<http>", nginxZone+nginxCache),
	feature("cache", "<http>", nginxZone, "<server>", nginxCache),
	feature("redirect", "<server>", "location = /old { return 302 /new; }"),
	feature("entry point", "<server>", `if ($uri !~ "^/(static|admin|members|closed|old|sso|error)") { rewrite ^ /index.php last; }`),
	feature("files", "<server>", "location /static/ { root DIR/www; try_files $uri /index.php; }"),
	feature("files", "<server>", "location /static/ { root DIR/www; }"),
	feature("error pages", "<server>", "error_page 404 500 502 503 504 /error.html;"+nginxPage),
	feature("compression", "<http>", "gzip on; gzip_types text/plain;"),
	feature("passwords", "<server>", "location /admin/ { "+nginxLogin+" proxy_pass http://APP; }"),
	feature("passwords", "<http>", nginxLogin),
	feature("addresses", "<http>", "allow 127.0.0.2; deny all;", "<server>", "location /closed/ { deny all; }"),
	feature("headers", "<server>", "add_header X-Frame-Options DENY always;"),
	feature("upstream", "<http>", "proxy_next_upstream error http_429 http_500; proxy_ignore_headers X-Accel-Redirect; proxy_bind 127.0.0.1;"),
	feature("own limit", "<http>", "limit_req_zone $openclaw_test_peer zone=peers:1m rate=1r/m; limit_req zone=peers;"+
		`map $remote_addr $openclaw_test_peer { 127.0.0.2 ""; default $remote_addr; }`),
}

// nginxConflicts work only with the limit in front of the site.
var nginxConflicts = []siteFeature{
	feature("sign-on", "<server>", "location /members/ { auth_request /sso; proxy_pass http://APP; }"+nginxSSO),
	feature("sign-on", "<http>", "auth_request /sso;", "<server>", nginxSSO),
	feature("error pages", "<http>", "proxy_intercept_errors on; error_page 401 403 404 500 /error.html;", "<server>", nginxPage),
	feature("headers", "<http>", "add_header X-Frame-Options DENY always;"),
	feature("passwords", "<http>", "satisfy any; allow 192.0.2.1;"+nginxLogin),
}

func insideNginx(w *proxiedAPI) string {
	listen := "listen " + strings.TrimPrefix(w.url, "http://") + ";"
	return "<http>\n" + w.edited(listen, listen+"\n<server>")
}

func inFrontOfNginx(w *proxiedAPI) string {
	recipes := w.recipes("Put the limit in front of a site")
	address := strings.TrimPrefix(w.url, "http://")
	_, port, _ := strings.Cut(address, ":")
	front := w.edited("\nauth_request off; satisfy all;", "", "proxy_pass http://api;", recipes[2], address+";", address+";"+recipes[1])
	return front + strings.Replace(nginxSite, "listen FRONT;", strings.Replace(recipes[0], ":80;", ":"+port+";", 1), 1)
}

// nginxTest returns what nginx -t says about a file.
func (w *proxiedAPI) nginxTest(text string) string {
	w.write(w.config, text)
	out, _ := exec.CommandContext(w.Context(), w.binary, append(w.args(w.dir, ""), "-t")...).CombinedOutput()
	return string(out)
}

const haproxySite = `global
<global>
defaults
    mode http
    timeout connect 5s
    timeout client 30s
    timeout server 30s
<defaults>
frontend public
    bind FRONT
<frontend>
    default_backend api
backend api
<backend>
    server api1 APP
<sections>`

var haproxyFeatures = []siteFeature{
	feature("redirect", "<frontend>", "http-request redirect location /new if { path /old }"),
	feature("passwords", "<frontend>", "http-request auth if { path_beg /admin/ } !{ http_auth(site) }",
		"<sections>", "userlist site\nuser alice insecure-password secret"),
	feature("sign-on", "<global>", "lua-load DIR/sso.lua",
		"<frontend>", "http-request lua.sso if { path_beg /members/ }\nhttp-request deny deny_status 401 if { var(txn.sso) -m int 401 }"),
	feature("addresses", "<frontend>", "http-request deny if { path_beg /closed/ }"),
	feature("entry point", "<frontend>", "http-request set-path /index.php"),
	feature("cache", "<backend>", "http-request cache-use pages\nhttp-response cache-store pages", "<sections>", "cache pages\ntotal-max-size 4\nmax-age 300"),
	feature("compression", "<frontend>", "compression algo gzip\ncompression type text/plain"),
	feature("error pages", "<defaults>", "errorfile 403 DIR/www/error.http\nerrorloc 503 /sorry"),
	feature("headers", "<frontend>", "http-response set-header X-Frame-Options DENY"),
	feature("upstream", "<defaults>", "option forwardfor\nretry-on all-retryable-errors\ndefault-server maxconn 100"),
}

func insideHAProxy(w *proxiedAPI) string {
	api := "    server api1 " + w.api.Listener.Addr().String() + "\n"
	return w.edited("\nglobal\n", "\nglobal\n<global>", "    http-error status 429", "<defaults>    http-error status 429",
		"    option forwardfor\n", "<frontend>    option forwardfor\n", api, "<backend>"+api+"<sections>")
}

const caddySite = "http://FRONT {\n<site>reverse_proxy APP\n<errors>}\n"

var caddyFeatures = []siteFeature{
	feature("redirect", "<site>", "redir /old /new"),
	feature("entry point", "<site>", "@pages not path /static/* /admin/* /members/* /closed/*\nrewrite @pages /index.php"),
	feature("files", "<site>", "handle /static/* {\nroot * DIR/www\nfile_server\n}"),
	feature("addresses", "<site>", "error /closed/* 403"),
	feature("error pages", "<errors>", "handle_errors {\nrespond \"the site's page for {http.error.status_code}\"\n}"),
	feature("compression", "<site>", "encode gzip"),
	feature("passwords", "<site>", "basicauth /admin/* {\nalice BCRYPTED\n}"),
	feature("sign-on", "<site>", "forward_auth /members/* APP {\nuri /sso\ncopy_headers X-Member\n}"),
	feature("headers", "<site>", "header X-Frame-Options DENY"),
}

func insideCaddy(w *proxiedAPI) string {
	proxy := "\t\t\treverse_proxy " + w.api.Listener.Addr().String()
	return strings.TrimSuffix(w.edited(proxy, "<site>"+proxy), "}\n") + "<errors>}\n"
}

const (
	traefikRouters = `    site:
      rule: Host(` + "`127.0.0.1`" + `)
      service: site
      middlewares:
        - site-headers
<middlewares>`
	traefikMiddlewares = `    site-headers: {headers: {frameDeny: true}}
    site-redirect: {redirectRegex: {regex: "^(.*)/old$", replacement: "${1}/new"}}
    site-entry: {replacePath: {path: /index.php}}
    site-errors: {errors: {status: ["404", "500-599"], service: site, query: /error.html}}
    site-compress: {compress: {}}
    site-passwords: {basicAuth: {usersFile: accounts}}
    site-sso: {forwardAuth: {address: "http://APP/sso", authResponseHeaders: [X-Member]}}
    site-retry: {retry: {attempts: 3}}
`
	traefikServices = "    site: {loadBalancer: {servers: [{url: \"http://APP\"}]}}\n"
	traefikSite     = "http:\n  routers:\n" + traefikRouters + "  middlewares:\n" + traefikMiddlewares + "  services:\n" + traefikServices
)

var traefikFeatures = []siteFeature{
	feature("redirect", "<middlewares>", "        - site-redirect"),
	feature("compression", "<middlewares>", "        - site-compress"),
	feature("error pages", "<middlewares>", "        - site-errors"),
	feature("passwords", "<middlewares>", "        - site-passwords"),
	feature("sign-on", "<middlewares>", "        - site-sso"),
	feature("entry point", "<middlewares>", "        - site-entry"),
	feature("upstream", "<middlewares>", "        - site-retry"),
}

func insideTraefik(w *proxiedAPI) string {
	routers := regexp.MustCompile(`(?m)^ +- site-headers`).ReplaceAllString(traefikRouters, "        - openclaw\n$0")
	return w.edited("\n  routers:\n", "\n  routers:\n"+routers, "\n  middlewares:\n", "\n  middlewares:\n"+traefikMiddlewares,
		"\n  services:\n", "\n  services:\n"+traefikServices)
}
