package main

import (
	"fmt"
	"log"
	"net/http"

	"github.com/openclaw/edge/node/client"
	"github.com/openclaw/edge/node/middleware"
)

func main() {
	limiter, err := client.New(client.Config{Nodes: []string{"http://127.0.0.1:8080"}, OnFailure: client.FailOpenOnOutage})
	if err != nil {
		log.Fatal(err)
	}
	perIP := limiter.MiddlewareFor(middleware.Config{Limit: "per-ip", ByAddress: true})
	http.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) { fmt.Fprintln(w, "hello") })
	log.Fatal(http.ListenAndServe("localhost:3000", perIP(http.DefaultServeMux)))
}
