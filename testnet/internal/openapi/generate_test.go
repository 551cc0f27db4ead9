package openapi

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/seeds"
)

const generatedMain = `package main

import (
	"context"
	"fmt"
	"os"
)

func main() {
	c, _ := NewClientWithResponses(os.Args[1])
	cost := 16_777_217 // float32 cannot hold it
	_, err := c.TakeWithResponse(context.Background(), "big", "ann", &TakeParams{Cost: &cost})
	bucket, _ := c.GetBucketWithResponse(context.Background(), "big", "ann", nil)
	fmt.Printf("%v %.0f", err, bucket.JSON200.Used)
}
`

// A Go client that oapi-codegen generates from the OpenAPI document can call a node. The npm
// package's tests check the same with openapi-typescript.
func TestOapiCodegenGeneratesAClientThatWorks(t *testing.T) {
	if !seeds.Long() {
		t.Skip("it compiles oapi-codegen; set OPENCLAW_LONG=1")
	}
	defer process.Cleanup()
	n, dir := process.Start(t, process.Options{Config: "limits: [{name: big, capacity: 100000000, window: lifetime}]"}), t.TempDir()
	_, document, err := n.Do("GET", "/openapi.json", "")
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"openapi.json": string(document), "main.go": generatedMain} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var out []byte
	for _, args := range []string{
		"mod init example.com/app",
		"run github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen@v2.9.0 -generate types,client -package main -o client.go openapi.json",
		"get github.com/oapi-codegen/runtime@v1.10.1",
		"run -mod=mod . http://" + n.HTTP,
	} {
		cmd := exec.CommandContext(t.Context(), "go", strings.Fields(args)...)
		cmd.Dir = dir
		if out, err = cmd.CombinedOutput(); err != nil {
			t.Fatalf("go %s: %v\n%s", args, err, out)
		}
	}
	if !strings.HasSuffix(string(out), "<nil> 16777217") {
		t.Errorf("the client printed %s", out)
	}
}
