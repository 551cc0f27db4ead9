package core

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/certs"
)

func TestEveryPortReportsCallersThatFailAtTLS(t *testing.T) {
	ca, other := certs.New(t, "ours"), certs.New(t, "another")
	for _, noFastPath := range []bool{false, true} {
		c, dir := fixture.EnvoyConfig(t), t.TempDir()
		c.TLS = config.TLS{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
		c.NoFastPath, c.Redis = noFastPath, "127.0.0.1:0"
		fixture.RenewCertificate(t, dir, ca, 1)
		n := startNode(t, c)
		monitor := n.Limiter.Rejections()
		for _, address := range []string{n.HTTPAddr, n.GRPCAddr, n.MetricsAddr, n.RedisAddr} {
			for range 60 { // forgets the previous port
				n.tickRejections()
			}
			nodetest.Eventually(t, address+" reports its callers", func() bool {
				if _, _, err := fixture.CallTLS(other.Client(nil), "GET", "https://"+address); err == nil {
					t.Fatal("the caller trusts the node")
				}
				n.tickRejections()
				return monitor.Causes().TLS.Address == "127.0.0.1"
			})
		}
		if got := fmt.Sprint(n.findings.Findings(time.Now(), n.facts())); !strings.Contains(got, "reject this node's TLS certificate (such as 127.0.0.1)") {
			t.Errorf("the findings are %s", got)
		}
	}
}
