package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

// TestJavaScriptRecipes runs the manual's recipes in their real frameworks.
func TestJavaScriptRecipes(t *testing.T) {
	tier.Integration(t)
	recipes := filepath.Join(root, "node/client/js/test/recipes")
	config, err := os.ReadFile(filepath.Join(recipes, "config.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range []string{"protect-a-login", "share-a-providers-limit"} {
		guide, err := os.ReadFile("docs/guides/" + page + ".md")
		if err != nil {
			t.Fatal(err)
		}
		for _, limit := range regexp.MustCompile(`  - \{name: (login-account|provider).*\n`).FindAll(guide, -1) {
			config = append(config, limit...)
		}
	}
	token := "OPENCLAW_API_TOKEN=" + apiToken
	n := process.Start(t, process.Options{Region: "eu", Node: "edge-1", Binary: process.Command(t, "openclaw-edge"), Config: string(config), Env: []string{token}})
	n.Ready(patience)
	runIn := func(t *testing.T, dir string) {
		if _, err := os.Stat(filepath.Join(dir, "node_modules")); err != nil {
			tier.Missing(t, "run npm ci --ignore-scripts in node/client/js, and in %s", dir)
		}
		cmd := exec.CommandContext(t.Context(), "sh", "-c", "exec node --test *.test.js")
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), token, "OPENCLAW_TEST_NODE=http://"+n.HTTP)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		} else {
			t.Logf("%s", out)
		}
	}
	t.Run("libraries", func(t *testing.T) { runIn(t, recipes) })
	t.Run("Next.js", func(t *testing.T) {
		tier.Full(t)
		runIn(t, filepath.Join(recipes, "next"))
	})
}
