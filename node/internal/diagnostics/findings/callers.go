package findings

import "strings"

// checkCallers reports callers whose configuration does not match this node's.
func (d *diagnosis) checkCallers() {
	var causes, steps []string
	if d.Rejected.Token {
		causes = append(causes, "their API token is missing or wrong")
		steps = append(steps, "find a caller's address in the log", "compare its token with the variable that api.token_env names",
			"during a rotation, restart this node with both tokens, separated by a comma")
	}
	if d.Rejected.UnknownLimit {
		cause := "they name a limit that does not exist"
		if d.Rejected.Limit != "" {
			cause += ` ("` + d.Rejected.Limit + `")`
		}
		causes = append(causes, cause)
		steps = append(steps,
			"compare the names in callers and Envoy rules with openclaw-edge limits",
			"if a limit was renamed or removed, update the callers or put it back")
	}
	if caller := d.Rejected.TLS; caller.Cause != "" {
		causes = append(causes, caller.Cause+" (such as "+caller.Address+")")
		steps = append(steps, "find the port and the TLS error in the log",
			"check that the caller uses TLS, trusts the certificate's CA and calls one of its names, and has a client certificate if tls.client_ca is set")
	}
	if len(causes) > 0 {
		d.add(finding{
			id: "callers_rejected", severity: warning, alert: "OpenClawCallersRejected", nodes: []string{d.Node},
			problem: "this node has rejected many requests in the last minute, because " + strings.Join(causes, ", or "), action: strings.Join(steps, "; "),
		})
	}
}
