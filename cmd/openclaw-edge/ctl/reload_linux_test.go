package ctl

import (
	"os"
	"strconv"
	"testing"
)

func TestTheReloadOfAServiceSucceedsOnlyIfTheEditIsApplied(t *testing.T) {
	write := inEmptyShell(t)
	certify(t, ".")
	// The node's own certificate is not one of its clients', so no command can reach its API.
	const rest = "tls: {cert: node.pem, key: node.key, client_ca: other-ca.pem}\napi: {token_env: SECRET}\n"
	const limits = "limits: [{name: api, capacity: 5, refill_rate: 1}]\n"
	t.Setenv("SECRET", "0123456789abcdef")
	write("edge.yaml", limits+rest)
	_, _, stop := startNode(t, ".")
	defer stop()
	expectOutput(t, "reload --data-dir data", 1, "certificate")

	t.Setenv("MAINPID", strconv.Itoa(os.Getpid()))
	for _, step := range []struct {
		file string
		code int
		says string
	}{
		{"version: 7\n" + limits, 0, "version 7"},
		{"version: 8\nlimits: [{name: api, capacty: 5}]\n", 1, "capacty"},
		{"version: 8\nfast_path: false\n" + limits, 1, "does not apply fast_path; restart"},
		{"version: 9\n" + limits, 0, "version 9"},
	} {
		write("edge.yaml", step.file+rest)
		expectOutput(t, "reload --data-dir elsewhere", step.code, step.says)
	}
	expectOutput(t, "reload --addr 127.0.0.1:1", 1, "connection refused")
	write("node.pem", "damaged")
	expectOutput(t, "reload", 1, "node.pem")
	write("edge.yaml", "version: 9\n"+limits) // it is valid, but the node still serves TLS
	expectOutput(t, "reload", 1, "keeps its previous certificate")

	t.Setenv("MAINPID", strconv.Itoa(os.Getppid()))
	expectOutput(t, "reload --data-dir elsewhere", 1, "no running node")
}
