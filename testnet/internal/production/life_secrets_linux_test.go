package production_test

import (
	"fmt"
	"strings"

	"github.com/openclaw/edge/testnet/internal/production"
)

const securityPage = "operations/security.md"

// checkToken requests a path from each node, with a token.
func (l *life) checkToken(token, path, status string) {
	l.t.Helper()
	for _, host := range production.Nodes {
		const request = "curl -s -o /dev/null -w 'status %%{http_code}' --cacert production/ca.pem -H 'Authorization: Bearer %s' https://%s:8080%s"
		l.Run(fmt.Sprintf(request, token, host, path), "status "+status)
	}
}

func (l *life) rotateAPIToken() {
	const token = ". production/client.env; printf %s $OPENCLAW_API_TOKEN"
	steps := l.steps(securityPage, "Rotate a token", 2)
	old := l.Run(token)
	l.deploy(steps[0], "give all callers the new production/client.env")
	l.callers.configure("client.env")
	l.deploy(steps[1])
	l.checkToken(old, "/v1/limits", "401")
	l.checkToken(l.Run(token), "/v1/limits", "200")
}

// rotateAdminToken checks after each step that the nodes accept Alertmanager's token.
func (l *life) rotateAdminToken() {
	const token = "ssh monitor.example cat /etc/prometheus/secrets/openclaw_admin_token"
	old := l.Run(token)
	for _, step := range l.steps(securityPage, "Rotate a token", 2) {
		l.deploy(replace(l.t, step, "OPENCLAW_API_TOKEN", "OPENCLAW_ADMIN_TOKEN"))
		l.checkToken(l.Run(token), "/v1/limits", "200")
	}
	l.checkToken(old, "/v1/limits", "401")
}

// rotateGossipKey precedes restarts, in which a node could not rejoin if the others still ran with
// the old key.
func (l *life) rotateGossipKey() {
	old := strings.TrimSpace(l.Run("cat production/edge-1.example/gossip.key"))
	for _, step := range l.steps(securityPage, "Rotate the gossip key", 3) {
		l.deploy(step)
		l.checkDeployed("gossip.key")
	}
	l.Run(fmt.Sprintf("! grep -F -e %q production/*/gossip.key", old))
}

func (l *life) rotatePassword() {
	const redis = "redis-cli -e -h redis.example --tls --cacert redis.pem --no-auth-warning -a your-redis-password "
	l.Run(redis + "ACL SETUSER default '>your-new-password'")
	l.deploy(l.steps(securityPage, "Rotate a store's password", 1)[0])
	l.Run(redis + "ACL SETUSER default '<your-redis-password'")
	l.Run(replace(l.t, redis, "your-redis-", "your-new-") + "CLIENT KILL TYPE normal") // open connections outlast their password
	l.onNodes("'openclaw-edge snapshot && openclaw-edge members'", "KV (primary) works", "Redis (fallback) works")
}
