package ctl

import (
	"os"
	"testing"
)

func TestCommandsFindANodeThatCannotWriteItsAddresses(t *testing.T) {
	write := inEmptyShell(t)
	certify(t, ".")
	write("edge.yaml", "limits: [{name: api, capacity: 5, refill_rate: 1}]\ntls: {cert: node.pem, key: node.key}\n")
	if err := os.MkdirAll("data/addresses.json/in-the-way", 0o700); err != nil { // unlike permissions, this also stops root
		t.Fatal(err)
	}
	_, _, stop := startNode(t, ".")
	expectOutput(t, "backup edge.backup --data-dir data", 0, "backed up")
	write("lock", "")
	expectOutput(t, "health --data-dir .", 1, "no running node")
	stop()
	expectOutput(t, "health --data-dir data", 1, "no running node")
}
