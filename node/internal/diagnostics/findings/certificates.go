package findings

import "strings"

// checkCertificates reports TLS certificates that were rejected, expire soon or have expired.
func (d *diagnosis) checkCertificates() {
	if d.TLSRejected {
		d.add(finding{
			id: "certificate_rejected", severity: warning, alert: "OpenClawReloadFailed", nodes: []string{d.Node}, isLogged: true,
			problem: "the TLS files could not be loaded, so the previous ones remain active, and the node may not start again", action: "the log says why",
		})
	}
	f := finding{
		id: "certificate_expiring", severity: warning, alert: "OpenClawCertificateExpiring", nodes: []string{d.Node},
		action: "replace the files that the tls section names, which needs no restart; if they are from init, run in its directory: openclaw-edge init . --renew && ./deploy.sh",
	}
	var problems []string
	for _, notice := range d.Expiring {
		problems = append(problems, notice.Problem)
		if notice.IsUrgent {
			f.severity = critical
		}
	}
	if len(problems) > 0 {
		f.problem = strings.Join(problems, "; ")
		d.add(f)
	}
}
