package recipes

// TestTheGoInTheDocumentsIsTheExamples fails unless the manual's recipes appear here verbatim.

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"github.com/gin-gonic/gin"
	"github.com/labstack/echo/v4"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/openclaw/edge/node/client"
	"github.com/openclaw/edge/node/middleware"
)

func limitGin(router *gin.Engine, limiter *client.Client) {
	router.Use(func(c *gin.Context) {
		d := limiter.DecideRequest(c.Request, "site", middleware.Config{ConfiguredKeys: true, SkipPreflight: true})
		if !d.Apply(c.Writer) {
			c.Abort()
			return
		}
		c.Next()
		d.Observe(c.Writer.Status())
	})
}

func limitEcho(e *echo.Echo, limiter *client.Client) {
	e.Use(func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			d := limiter.DecideRequest(c.Request(), "site", middleware.Config{ConfiguredKeys: true, SkipPreflight: true})
			if !d.Apply(c.Response()) {
				return nil
			}
			err := next(c)
			if err != nil {
				c.Error(err) // writes the response
			}
			d.Observe(c.Response().Status)
			return err
		}
	})
}

func newGRPC(limiter *client.Client) *grpc.Server {
	server := grpc.NewServer(grpc.UnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		md, _ := metadata.FromIncomingContext(ctx)
		from, _ := peer.FromContext(ctx)
		r := &http.Request{Method: "POST", Host: strings.Join(md[":authority"], ""), RequestURI: info.FullMethod, Header: http.Header(md), RemoteAddr: from.Addr.String()}
		d := limiter.DecideRequest(r.WithContext(ctx), "site", middleware.Config{ConfiguredKeys: true})
		grpc.SetHeader(ctx, metadata.New(d.Headers))
		if d.Allowed {
			return next(ctx, req)
		}
		return nil, status.Error(cmp.Or(map[int]codes.Code{400: codes.InvalidArgument, 403: codes.PermissionDenied, 500: codes.Internal, 503: codes.Unavailable}[d.Problem.Status], codes.ResourceExhausted), d.Problem.Detail)
	}))
	return server
}

func newLogin(limiter *client.Client, checkPassword func(account, password string) bool) http.HandlerFunc {
	account := func(r *http.Request) string { return strings.ToLower(strings.TrimSpace(r.PostFormValue("email"))) }
	login := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch attempt := limiter.DecideRequest(r, "login-account", middleware.Config{Key: account}); {
		case !attempt.Apply(w): // it has written the denial
		case !checkPassword(account(r), r.PostFormValue("password")):
			w.WriteHeader(http.StatusUnauthorized)
		default:
			attempt.Refund() // then start the session
		}
	})
	return login
}
