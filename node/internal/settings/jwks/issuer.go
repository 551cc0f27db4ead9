package jwks

import (
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/internal/request/netset"
)

// TenantID is the placeholder in the issuer of a multi-tenant application in Microsoft Entra ID. It
// stands for a token's claim tid.
const TenantID = "{tenantid}"

// tenantIssuer matches the v1 and v2 forms of an issuer: https://sts.windows.net/TENANT/ and
// https://login.microsoftonline.com/TENANT/v2.0.
var tenantIssuer = regexp.MustCompile(`://.+/([\w-]+)/(?:v2\.0/?)?$`)

// tenantOf returns the tenant that an issuer names, in lower case, or "" if it names none.
func tenantOf(issuer string) string {
	match := tenantIssuer.FindStringSubmatch(strings.ToLower(issuer))
	if match == nil || slices.Contains([]string{"common", "organizations", "consumers"}, match[1]) {
		return ""
	}
	return match[1]
}

// IsSecureURL reports whether keys may be fetched from a URL: it uses HTTPS, or HTTP on loopback.
func IsSecureURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" {
		return false
	}
	return u.Scheme == "https" || u.Scheme == "http" && netset.IsLoopback(u.Host)
}
