package server

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestAFileIsNotReloadedWhileItIsBeingWritten(t *testing.T) {
	seeds.SkipSlow(t)
	c := fixture.FileConfig(t, fixture.GoodFile)
	n := startNode(t, c)
	f, err := os.Create(c.File)
	if err != nil {
		t.Fatal(err)
	}
	f.WriteString(strings.Replace(fixture.GoodFile, "7", "8", 1))
	time.Sleep(4 * pollEvery)
	if versionOf(n) != 7 {
		t.Error("the open file was applied")
	}
	f.Close()
	nodetest.Eventually(t, "a reload of the closed file", func() bool { return versionOf(n) == 8 })
}
