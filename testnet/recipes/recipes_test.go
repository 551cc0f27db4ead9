package recipes

import (
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/labstack/echo/v4"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/openclaw/edge/node/client"
	"github.com/openclaw/edge/node/middleware"
	"github.com/openclaw/edge/testnet/process"
)

const limits = `limits:
  - {name: site, key: {header: X-API-Key, hash: false}, capacity: 1, refill_rate: 1/h, when: {path: [/orders, /grpc.health.v1.Health/Check]}}
  - {name: login-account, capacity: 3, refill_rate: 3/15m, strict: true}`

func TestMain(m *testing.M) {
	gin.SetMode(gin.TestMode)
	if err := os.Chdir("../.."); err != nil { // the node is built in its own module
		panic(err)
	}
	defer process.Cleanup()
	m.Run()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func connect(t *testing.T, n *process.Node, onFailure client.Fallback) *client.Client {
	c, err := client.New(client.Config{Nodes: []string{"http://" + n.HTTP}, OnFailure: onFailure, Timeout: time.Minute, Logger: slog.New(slog.DiscardHandler)})
	must(t, err)
	return c
}

// frameworks serve a handler on all paths, behind their recipe.
var frameworks = map[string]func(*client.Client, http.HandlerFunc) http.Handler{
	"gin": func(limiter *client.Client, h http.HandlerFunc) http.Handler {
		router := gin.New()
		limitGin(router, limiter)
		router.Any("/*path", gin.WrapH(h))
		return router
	},
	"echo": func(limiter *client.Client, h http.HandlerFunc) http.Handler {
		e := echo.New()
		limitEcho(e, limiter)
		e.Any("/*", echo.WrapHandler(h))
		return e
	},
}

func TestHTTPRecipes(t *testing.T) {
	for name, build := range frameworks {
		t.Run(name, func(t *testing.T) {
			n, served := process.Start(t, process.Options{Config: limits}), false
			handler := func(http.ResponseWriter, *http.Request) { served = true }
			app, key := build(connect(t, n, client.FailClosed), handler), http.Header{"X-Api-Key": {"k"}}
			expect := func(method, path string, header http.Header, status int, headers ...string) {
				t.Helper()
				w, r := httptest.NewRecorder(), httptest.NewRequest(method, path, nil)
				r.Header, served = header, false
				w.Header().Set("Access-Control-Allow-Origin", "*") // as earlier CORS middleware does
				app.ServeHTTP(w, r)
				if w.Code != status || served != (status == 200) {
					t.Errorf("%s %s: %d, served: %v; want %d", method, path, w.Code, served, status)
				}
				for _, name := range headers {
					if w.Result().Header[name] == nil {
						t.Errorf("%d lacks %s", status, name)
					}
				}
			}
			expect("GET", "/orders", key, 200, "RateLimit")
			expect("GET", "/orders", key, 429, "RateLimit", "Retry-After", "Access-Control-Allow-Origin")
			expect("GET", "/about", key, 200)
			expect("GET", "/orders", nil, 400)
			expect("OPTIONS", "/orders", http.Header{"Origin": {"https://a.example"}, "Access-Control-Request-Method": {"GET"}}, 200)
			n.Kill()
			expect("GET", "/orders", key, 503, "Retry-After")
			app = build(connect(t, n, client.FailOpenOnOutage), handler)
			expect("GET", "/orders", key, 200)
		})
	}
}

func TestHTTPRecipesReportStatuses(t *testing.T) {
	const ban = `limits: [{name: site, key: {header: X-API-Key, hash: false}, capacity: 1, refill_rate: 1/h, count_when: {status: [401, 404]}}]`
	limiter := connect(t, process.Start(t, process.Options{Config: ban}), client.FailClosed)
	router := gin.New()
	limitGin(router, limiter)
	router.GET("/login", func(c *gin.Context) { c.Status(http.StatusUnauthorized) })
	e := echo.New()
	limitEcho(e, limiter)
	e.GET("/login", func(echo.Context) error { return echo.ErrUnauthorized })
	for name, app := range map[string]http.Handler{"gin": router, "echo": e} {
		for path, want := range map[string]int{"/login": 401, "/missing": 404} {
			get := func() int {
				w, r := httptest.NewRecorder(), httptest.NewRequest("GET", path, nil)
				r.Header.Set("X-API-Key", name+path)
				app.ServeHTTP(w, r)
				return w.Code
			}
			if got := get(); got != want {
				t.Errorf("%s %s: %d, want %d", name, path, got, want)
			}
			for end := time.Now().Add(time.Minute); get() != 429; time.Sleep(10 * time.Millisecond) {
				if time.Now().After(end) {
					t.Fatalf("%s %s: the client is not banned", name, path)
				}
			}
		}
	}
}

func TestGRPCRecipe(t *testing.T) {
	n := process.Start(t, process.Options{Config: limits})
	server := newGRPC(connect(t, n, client.FailClosed))
	healthpb.RegisterHealthServer(server, health.NewServer())
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	go server.Serve(listener)
	defer server.Stop()
	conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(t, err)
	defer conn.Close()
	service := healthpb.NewHealthClient(conn)
	expect := func(key string, code codes.Code, header string) {
		t.Helper()
		var md metadata.MD
		_, err := service.Check(metadata.AppendToOutgoingContext(t.Context(), "x-api-key", key), &healthpb.HealthCheckRequest{}, grpc.Header(&md))
		if status.Code(err) != code || header != "" && md[header] == nil {
			t.Errorf("%v with %v, want %v with %s", err, md, code, header)
		}
	}
	expect("k", codes.OK, "ratelimit")
	expect("k", codes.ResourceExhausted, "retry-after")
	expect("other", codes.OK, "ratelimit")
	expect("", codes.InvalidArgument, "")
	_, err = service.List(t.Context(), &healthpb.HealthListRequest{}) // the condition does not select it
	must(t, err)
	n.Kill()
	expect("k", codes.Unavailable, "retry-after")
}

func TestGRPCOnAUnixSocket(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux names the peer of a Unix socket")
	}
	n := process.Start(t, process.Options{Config: "limits: [{name: site, key: ip, capacity: 1, refill_rate: 1/h}]"})
	server := newGRPC(connect(t, n, client.FailClosed))
	healthpb.RegisterHealthServer(server, health.NewServer())
	listener, err := net.Listen("unix", t.TempDir()+"/socket")
	must(t, err)
	go server.Serve(listener)
	defer server.Stop()
	conn, err := grpc.NewClient("unix:"+listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(t, err)
	defer conn.Close()
	for _, visitor := range []string{"203.0.113.1", "203.0.113.2"} {
		ctx := metadata.AppendToOutgoingContext(t.Context(), "x-forwarded-for", visitor)
		for _, want := range []codes.Code{codes.OK, codes.ResourceExhausted} {
			if _, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{}); status.Code(err) != want {
				t.Errorf("%s: %v, want %v", visitor, err, want)
			}
		}
	}
}

func logIn(app http.Handler, form string) int {
	w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "/login", strings.NewReader(form))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	app.ServeHTTP(w, r)
	return w.Code
}

// checkLogin sends 20 right passwords in a row, and then 20 wrong ones at once.
func checkLogin(t *testing.T, app http.Handler) {
	for i := range 20 {
		if status := logIn(app, "email=ann&password=right"); status != 200 {
			t.Fatalf("right password %d: %d", i, status)
		}
	}
	var guesses sync.WaitGroup
	var checked atomic.Int32
	for i := range 20 {
		guesses.Go(func() {
			if logIn(app, "password=wrong&email=Ann"+strings.Repeat("+", i)) != 429 {
				checked.Add(1)
			}
		})
	}
	guesses.Wait()
	if checked.Load() != 3 {
		t.Errorf("%d wrong passwords were checked", checked.Load())
	}
}

func TestLoginRecipe(t *testing.T) {
	for name, build := range frameworks {
		t.Run(name, func(t *testing.T) {
			n := process.Start(t, process.Options{Config: limits})
			app := func(onFailure client.Fallback) http.Handler {
				return build(connect(t, n, client.FailOpenOnOutage), newLogin(connect(t, n, onFailure), func(_, password string) bool { return password == "right" }))
			}
			checkLogin(t, app(client.FailClosed))
			n.Kill()
			for onFailure, want := range map[client.Fallback]int{client.FailClosed: 503, client.FailOpenOnOutage: 200} {
				if status := logIn(app(onFailure), "email=bo&password=right"); status != want {
					t.Errorf("in an outage: %d, want %d", status, want)
				}
			}
		})
	}
}

func TestCountSeesTheStatusOfGin(t *testing.T) {
	limiter := connect(t, process.Start(t, process.Options{Config: limits}), client.FailClosed)
	failures, router := limiter.MiddlewareFor(middleware.Config{Limit: "login-account", ByAddress: true, Count: middleware.Failed}), gin.New()
	router.POST("/login", func(c *gin.Context) {
		failures(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { c.Next() })).ServeHTTP(c.Writer, c.Request)
		c.Abort()
	}, func(c *gin.Context) {
		if c.PostForm("password") != "right" {
			c.Status(http.StatusUnauthorized)
		}
	})
	checkLogin(t, router)
}
