package jwks

import (
	"net/netip"
	"net/url"
)

// TenantID is the placeholder in the issuer of a multi-tenant application in Microsoft Entra ID. It stands for a token's claim tid.
const TenantID = "{tenantid}"

// IsSecureURL reports whether keys may be fetched from a URL: it uses HTTPS, or HTTP on loopback.
func IsSecureURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" {
		return false
	}
	address, _ := netip.ParseAddr(u.Hostname())
	isLoopback := address.IsLoopback() || u.Hostname() == "localhost"
	return u.Scheme == "https" || u.Scheme == "http" && isLoopback
}
