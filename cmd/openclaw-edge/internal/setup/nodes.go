package setup

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/tools"
)

const (
	httpPort   = 8080
	grpcPort   = 8081
	gossipPort = 7946
	maxNodes   = 100
	maxName    = 64 // of a node
)

var (
	plainName = regexp.MustCompile(`^[A-Za-z0-9][\w.-]{0,63}$`)
	dnsName   = regexp.MustCompile(`^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)+$`) // with a final dot
	numeric   = regexp.MustCompile(`(^|\.)(\d+|0x[0-9a-f]*)$`)                  // URL parsers take such a name for an IPv4 address
)

type node struct {
	Region string `json:"region"`
	Host   string `json:"host"` // as parseHost returns it
}

// name depends only on the host, so it stays the same when other nodes come and go.
func (n node) name() string {
	if strings.Contains(n.Host, ":") {
		return "ip-" + strings.ReplaceAll(n.Host, ":", "_")
	}
	if len(n.Host) > maxName {
		return fmt.Sprintf("%s_%.4x", n.Host[:maxName-9], sha256.Sum256([]byte(n.Host)))
	}
	return n.Host
}

func (n node) address(port int) string { return net.JoinHostPort(n.Host, strconv.Itoa(port)) }
func (n node) file(name string) string { return n.Host + "/" + name }

// listen returns a wildcard address, because behind NAT, the machine does not have the host's address.
func (n node) listen(port int) string {
	switch {
	case net.ParseIP(n.Host).IsLoopback():
		return n.address(port)
	case strings.Contains(n.Host, ":"):
		return fmt.Sprint("[::]:", port)
	}
	return fmt.Sprint("0.0.0.0:", port)
}

// parseHost returns the canonical spelling of a DNS name or an IP address. It is safe in a path, a
// shell command and a quoted YAML string.
func parseHost(text string) (string, error) {
	bare := text
	if strings.HasPrefix(text, "[") && strings.HasSuffix(text, "]") {
		bare = text[1 : len(text)-1]
	}
	if ip, err := netip.ParseAddr(bare); err == nil && ip.Zone() == "" {
		ip = ip.Unmap()
		if !ip.IsGlobalUnicast() && !ip.IsLoopback() {
			return "", fmt.Errorf("host %s: use an address that other machines can connect to", ip)
		}
		return ip.String(), nil
	}
	host := strings.ToLower(strings.TrimSuffix(text, "."))
	if len(host) > 253 || !dnsName.MatchString(host+".") || numeric.MatchString(host) {
		return "", fmt.Errorf("host %q: use a DNS name or an IP address, without a scheme or a port", redact(text))
	}
	if slices.Contains([]string{stateFile, caFile, caKeyFile, clientFile, monitoringDir, deployFile}, host) {
		return "", fmt.Errorf("host %s: init needs that name for its own files; use the machine's full name or its address", host)
	}
	return host, nil
}

// redact also hides what may be the password of a URL.
func redact(text string) string {
	if at := strings.LastIndex(text, "@"); at >= 0 {
		text = "..." + text[at:]
	}
	return api.Redact(text)
}

func parseNodes(args []string) (nodes []node, err error) {
	for _, arg := range args {
		region, host, ok := strings.Cut(arg, "=")
		if !ok {
			return nil, fmt.Errorf("%q: expected REGION=HOST, such as eu=edge-1.example", redact(arg))
		}
		if region == kvTokenEnv || region == redisPasswordEnv {
			return nil, fmt.Errorf("%s is not a region; export it as an environment variable", region)
		}
		if !plainName.MatchString(region) {
			return nil, fmt.Errorf("region %q: %s", redact(region), plainNameRule)
		}
		if host, err = parseHost(host); err != nil {
			return nil, err
		}
		if strings.Contains(region, ".") && !strings.ContainsAny(host, ".:") {
			return nil, fmt.Errorf("region %s looks like a host; write %s=%[1]s, or use a region without a dot", region, host)
		}
		if indexOf(nodes, host) >= 0 {
			return nil, fmt.Errorf("host %s is listed twice; each node needs its own machine", host)
		}
		nodes = append(nodes, node{region, host})
	}
	return nodes, nil
}

const plainNameRule = "use 1 to 64 letters, digits, '.', '_' or '-', starting with a letter or digit"

func indexOf(nodes []node, host string) int {
	return slices.IndexFunc(nodes, func(n node) bool { return n.Host == host })
}

// without returns the nodes that are not among others.
func without(nodes, others []node) []node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n node) bool { return slices.Contains(others, n) })
}

// changeNodes applies the command line to the nodes of earlier runs.
func changeNodes(known []node, args, remove []string) ([]node, error) {
	given, err := parseNodes(args)
	if err != nil {
		return nil, err
	}
	added := without(given, known)
	for _, n := range added {
		if i := indexOf(known, n.Host); i >= 0 {
			return nil, fmt.Errorf("%s is already in region %s", n.Host, known[i].Region)
		}
	}
	nodes := slices.Concat(known, added)
	for _, text := range remove {
		host, err := parseHost(text)
		if err != nil {
			return nil, err
		}
		if indexOf(known, host) < 0 {
			return nil, fmt.Errorf("--remove: %s is not a node of this cluster", host)
		}
		nodes = slices.DeleteFunc(nodes, func(n node) bool { return n.Host == host })
	}
	// Repeating a command with a typo corrected must not leave a voter that never starts.
	if omitted := without(nodes, given); len(omitted) > 0 && len(added) > 0 && len(added) < len(given) {
		return nil, fmt.Errorf("the list lacks %s; name all nodes or only the new ones, or pass --remove %[1]s", omitted[0].Host)
	}
	return nodes, checkNodes(nodes)
}

func checkNodes(nodes []node) error {
	if len(nodes) == 0 {
		return errors.New("the cluster has no nodes; name each as REGION=HOST, such as eu=edge-1.example")
	}
	if len(nodes) > maxNodes {
		return fmt.Errorf("a cluster has at most %d nodes", maxNodes)
	}
	for i, a := range nodes {
		for _, b := range nodes[:i] {
			if a.Region != b.Region && strings.EqualFold(a.Region, b.Region) {
				return fmt.Errorf("the regions %s and %s differ only in case; use one spelling", b.Region, a.Region)
			}
		}
	}
	return nil
}

func (g *generator) warnOfLayout() {
	voters := map[string]int{}
	hasRemote := false
	for _, n := range g.Nodes {
		voters[n.Region]++
		hasRemote = hasRemote || !tools.IsLoopback(n.Host)
	}
	for _, n := range g.Nodes {
		if 2*voters[n.Region] >= len(g.Nodes) {
			g.warn("region %s holds half of the voters or more (%d of %d), so its loss leaves no majority; add nodes in other regions",
				n.Region, voters[n.Region], len(g.Nodes))
			delete(voters, n.Region)
		}
		if hasRemote && tools.IsLoopback(n.Host) {
			g.warn("%s is a loopback address, which the other machines cannot reach", n.Host)
		}
	}
}
