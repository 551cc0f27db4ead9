package program

import "testing"

func TestTheAddressIsFoundInEachLogFormat(t *testing.T) {
	for name, line := range map[string]string{
		"Prometheus 2": `level=info component=web msg="Listening on" address=127.0.0.1:9090`,
		"Prometheus 3": `level=INFO msg="Listening on" component=web address=127.0.0.1:9090`,
		"a node":       `level=INFO msg=listening node=a http=127.0.0.1:9090 metrics=127.0.0.1:9100`,
	} {
		if m := listening.FindStringSubmatch(line + "\n"); m == nil || m[1] != "127.0.0.1:9090" {
			t.Errorf("%s: got %q", name, m)
		}
	}
}
