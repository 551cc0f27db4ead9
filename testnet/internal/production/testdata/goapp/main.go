// Goapp is a site that limits its visitors with the Go client.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"log"
	"net"
	"net/http"
	"os"
	"strings"

	"github.com/openclaw/edge/node/client"
)

func main() {
	ca, err := os.ReadFile("ca.pem")
	if err != nil {
		log.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	nodes := strings.Split(os.Getenv("OPENCLAW_URLS"), ",")
	limiter, err := client.New(client.Config{Nodes: nodes, OnFailure: client.FailOpenOnOutage, TLS: &tls.Config{RootCAs: roots}})
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(http.ListenAndServe("127.0.0.1:8000", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		visitor, _, _ := net.SplitHostPort(r.RemoteAddr)
		d, err := limiter.Decide(r.Context(), client.Request{Limit: "per-ip", Key: visitor})
		switch {
		case err != nil:
			http.Error(w, err.Error(), http.StatusInternalServerError)
		case !d.Allowed:
			w.WriteHeader(http.StatusTooManyRequests)
		case !d.Degraded:
			w.Header().Set("Decided", "true")
		}
	})))
}
