package speed_test

import (
	"os"
	"testing"

	"github.com/openclaw/edge/testnet/process"
)

func TestMain(m *testing.M) {
	if name := os.Getenv(driverEnv); name != "" {
		runDriver(name, os.Args[1])
		return
	}
	status := m.Run()
	process.Cleanup()
	os.Exit(status)
}
