package config

import (
	"net/netip"
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/request/key"
)

// adviseOnBans warns about bans that probably hit nobody, or everybody. The groups have been read.
func (r *reader) adviseOnBans(f *fileSchema, c *Config) {
	if len(r.problems) > 0 {
		return // the advice could follow from one of them
	}
	for i := range c.Limits {
		d := &c.Limits[i]
		if d.CountWhen != nil && len(d.Groups) == 0 && len(f.Groups) > 0 {
			r.warn(f.Limits[i].Name.pos, "limits[%d]: the ban %s is in no group, so it applies only to requests that name it; add `%s` to the group that your site uses",
				i, d.Name, d.Name)
		}
	}

	local := netip.AddrFrom4([4]byte{127, 0, 0, 1}) // also the address of a proxy on the Unix socket
	trustsLocal := slices.ContainsFunc(c.TrustedProxies, func(network netip.Prefix) bool { return network.Contains(local) })
	ban := slices.IndexFunc(c.Limits, bansAddresses)
	if ban < 0 || trustsLocal {
		return
	}
	pos := f.Limits[ban].Name.pos
	if len(f.TrustedProxies) > 0 {
		pos = f.TrustedProxies[0].pos
	}
	r.warn(pos, "trusted_proxies: lacks loopback, so %s would ban a proxy on this machine, and with it all of its clients; add `127.0.0.1, \"::1\"`", c.Limits[ban].Name)
}

// bansAddresses reports whether a limit is a ban whose key includes the client's address.
func bansAddresses(d crdt.Definition) bool {
	return d.CountWhen != nil && slices.ContainsFunc(keyParts(&d), func(part key.Part) bool { return part.Source == key.IP })
}
