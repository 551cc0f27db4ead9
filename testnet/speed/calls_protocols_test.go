package speed_test

import (
	"bufio"
	"bytes"
	"context"
	"log"
	"net"
	"net/http"
	"strconv"
	"strings"

	ratelimit "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

// wire is a minimal client of HTTP and of the Redis protocol. A slower one would let the server
// fall idle between calls, and its wakeups would be measured too.
type wire struct {
	*bufio.ReadWriter
	addr string
	body bytes.Buffer // of the last HTTP response
}

func dial(addr string) *wire {
	conn := orExit(net.Dial("tcp", addr))
	return &wire{ReadWriter: bufio.NewReadWriter(bufio.NewReader(conn), bufio.NewWriter(conn)), addr: addr}
}

func (w *wire) write(texts ...string) {
	for _, text := range texts {
		orExit(w.WriteString(text))
	}
}

// request reports whether the status is 200 instead of 429. The header ends with a line break.
func (w *wire) request(methodAndPath, header, body string) (allowed bool) {
	w.write(methodAndPath, " HTTP/1.1\r\nHost: ", w.addr, "\r\n", header, "Content-Length: ", strconv.Itoa(len(body)), "\r\n\r\n", body)
	exitOn(w.Flush())
	response := orExit(http.ReadResponse(w.Reader, nil))
	w.body.Reset()
	orExit(w.body.ReadFrom(response.Body))
	exitOn(response.Body.Close())
	if response.StatusCode != http.StatusOK && response.StatusCode != http.StatusTooManyRequests {
		log.Fatalf("%s: %s, %s", methodAndPath, response.Status, &w.body)
	}
	return response.StatusCode == http.StatusOK
}

// pipeline sends Redis commands in one write, and returns the first value of each reply. That is
// the content of a bulk string, or else the line with its type, such as ":0".
func (w *wire) pipeline(commands ...[]string) []string {
	for _, words := range commands {
		w.write("*", strconv.Itoa(len(words)), "\r\n")
		for _, word := range words {
			w.write("$", strconv.Itoa(len(word)), "\r\n", word, "\r\n")
		}
	}
	exitOn(w.Flush())
	return several(len(commands), w.readReply)
}

func (w *wire) readReply() (first string) {
	line := bytes.TrimSpace(orExit(w.ReadSlice('\n')))
	switch {
	case line[0] == '-':
		log.Fatal(string(line))
	case line[0] == '*':
		return several(orExit(strconv.Atoi(string(line[1:]))), w.readReply)[0]
	case line[0] == '$' && line[1] != '-':
		line = bytes.TrimSpace(orExit(w.ReadSlice('\n'))) // no value here has a line break
	}
	return string(line)
}

func batchBody(limit string, keys []string) string {
	start := `{"limit":"` + limit + `","key":"`
	return `{"takes":[` + start + strings.Join(keys, `"},`+start) + `"}]}`
}

func httpSender(at endpoints) sender {
	w := dial(at.HTTP)
	return func(c call, key func() string) bool {
		switch c.Op {
		case "check":
			return w.request("GET /v1/check/"+c.Limit, "X-User: "+key()+"\r\n", "")
		case "batch":
			return w.request("POST /v1/take", "", batchBody(c.Limit, several(c.Count, key))) && bytes.HasPrefix(w.body.Bytes(), []byte(`{"allowed":true`))
		case "reserve":
			allowed := w.request("POST /v1/reserve/"+c.Limit+"/"+key(), "", "")
			_, rest, _ := strings.Cut(w.body.String(), `"id":"`)
			id, _, _ := strings.Cut(rest, `"`)
			return allowed && w.request("POST /v1/settle/"+id+"?used=1", "", "")
		case "vote":
			return w.request("POST /v1/ratings/"+key(), "", `{"vote":1,"rater":"`+key()+`"}`)
		case "lookup":
			if c.Count == 1 {
				return w.request("GET /v1/ratings/"+key(), "", "")
			}
			return w.request("POST /v1/rating-lookup", "", `{"subjects":["`+strings.Join(several(c.Count, key), `","`)+`"]}`)
		case "ranking":
			return w.request("GET /v1/ranking?top="+strconv.Itoa(c.Count), "", "")
		}
		return w.request("POST /v1/"+c.Op+"/"+c.Limit+"/"+key()+"?cost=1", "", "")
	}
}

func caddySender(at endpoints) sender {
	w := dial(at.Site)
	return func(c call, key func() string) bool { return w.request("GET /"+c.Limit, "X-User: "+key()+"\r\n", "") }
}

// respSender calls a node's Redis port. A batch is a pipeline.
func respSender(at endpoints) sender {
	w := dial(at.Redis)
	return func(c call, key func() string) bool {
		switch c.Op {
		case "none":
			return w.pipeline([]string{"PING"})[0] == "+PONG"
		case "charge":
			return w.pipeline([]string{"CHARGE", c.Limit, key(), "1"})[0] == ":0"
		case "reserve":
			id := w.pipeline([]string{"RESERVE", c.Limit, key()})[0]
			return w.pipeline([]string{"SETTLE", id, "used=1"})[0] == "+OK"
		}
		return w.pipeline(several(max(c.Count, 1), func() []string { return []string{"TAKE", c.Limit, key()} })...)[0] == ":0"
	}
}

// grpcConn carries all calls of a driver, as one connection does for a worker of Envoy.
var grpcConn *grpc.ClientConn

// grpcSender calls Envoy's rate limit service. A batch is a request with several descriptors.
func grpcSender(at endpoints) sender {
	if grpcConn == nil {
		grpcConn = orExit(grpc.NewClient(at.GRPC, grpc.WithTransportCredentials(insecure.NewCredentials())))
	}
	service := rls.NewRateLimitServiceClient(grpcConn)
	return func(c call, key func() string) bool {
		descriptors := several(max(c.Count, 1), func() *ratelimit.RateLimitDescriptor {
			return &ratelimit.RateLimitDescriptor{Entries: []*ratelimit.RateLimitDescriptor_Entry{{Key: "user", Value: key()}}}
		})
		response := orExit(service.ShouldRateLimit(context.Background(), &rls.RateLimitRequest{Domain: c.Limit, Descriptors: descriptors}))
		if response.GetStatuses()[0].GetCurrentLimit() == nil {
			log.Fatal("no rule matches the domain ", c.Limit)
		}
		return response.GetOverallCode() == rls.RateLimitResponse_OK
	}
}
