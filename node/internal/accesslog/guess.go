package accesslog

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/edge/node/internal/request/key"
	"github.com/openclaw/edge/node/internal/request/netset"
)

// firstClientPort is where the ephemeral ports of Linux begin. Servers rarely listen there.
const firstClientPort = 32768

// startsWithServer guesses whether a line that begins with an address, the word next and a further
// address has the server's address first. The further one could also be part of a user name, which
// a client can forge, so the first is the client's unless there is a sign to the contrary.
func startsWithServer(address, next, further string) bool {
	port, _ := strconv.Atoi(next)
	if isInternal(address) {
		isClientPort := firstClientPort <= port && port < 1<<16
		return !isClientPort && next != "unknown" // Apache's IDENT if the lookup fails
	}
	isWeb := slices.Contains([]string{"80", "443", "http", "https"}, next) || 8000 <= port && port <= 9999
	return isWeb && !isInternal(further)
}

// isForwardedFor guesses whether the addresses in the field after USER-AGENT are X-Forwarded-For,
// or those of servers, such as $upstream_addr. A list in ADDRESS does not settle that, because a
// Host that ends with a comma also looks like the start of a list.
func (t *textRecord) isForwardedFor(field string, trusted netset.Set) bool {
	hops := strings.ReplaceAll(field, " ", "")
	comma := strings.LastIndexByte(t.address, ',')
	if comma < 0 {
		last := hops[strings.LastIndexByte(hops, ',')+1:]
		t.isGuess = t.isGuess || isInternal(last) && hasServerPort(last)
		return true
	}
	if slices.Contains([]string{t.address, t.address[:comma], t.address[comma+1:]}, hops) { // it only repeats ADDRESS
		return false
	}
	t.isGuess = true
	return slices.ContainsFunc(strings.Split(hops, ","), func(hop string) bool {
		addr, ok := key.ParseAddr(hop)
		return ok && !isInternal(hop) && !hasServerPort(hop) && !trusted.Contains(addr)
	})
}

func isInternal(address string) bool {
	addr, _ := key.ParseAddr(address)
	return addr.IsPrivate() || addr.IsLoopback()
}

func hasServerPort(address string) bool {
	with, err := netip.ParseAddrPort(address)
	return err == nil && with.Port() < firstClientPort
}
