// Package monitoring runs a real Prometheus and Alertmanager on loopback, with the shipped rules,
// routes and templates at a higher speed. The alert drill and openclaw-testnet --alerts use it.
//
//	nodes ──▶ Prometheus ──▶ Alertmanager ─┬─▶ POST /-/failover of a node
//	                                       └─▶ inbox, in place of PagerDuty and Slack
//
// No address of the shipped configuration is kept, so nothing leaves the machine.
package monitoring

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/openclaw/edge/testnet/program"
)

// Config says what to monitor.
type Config struct {
	Files   fs.FS             // rules/ and alertmanager/, as in package alerts
	Jobs    string            // Prometheus's scrape_configs, in YAML
	Nodes   map[string]string // API URL by name; each node gets a failover route
	Token   string            // the nodes' operator token
	Webhook string            // if set, Webhook/RECEIVER also gets the notifications of each receiver
}

// Stack is a running Prometheus and Alertmanager, and the receiver of their notifications.
type Stack struct {
	Prometheus, Alertmanager string // URLs

	nodes    map[string]string
	token    string
	dir      string
	inbox    inbox
	receiver *http.Server
	programs []*program.Program
}

func findPrograms() (prometheus, alertmanager string, err error) {
	var missing []string
	find := func(names ...string) string {
		for _, name := range names {
			if found, err := exec.LookPath(name); err == nil {
				return found
			}
		}
		missing = append(missing, names[0])
		return ""
	}
	prometheus = find("prometheus")
	alertmanager = find("alertmanager", "prometheus-alertmanager") // Debian's name
	if len(missing) > 0 {
		err = fmt.Errorf("cannot find %s on the PATH\n"+
			"On Debian or Ubuntu, run: sudo apt install --no-install-recommends prometheus prometheus-alertmanager\n"+
			"Elsewhere, download from https://prometheus.io/download/ and add the programs to the PATH", strings.Join(missing, " or "))
	}
	return prometheus, alertmanager, err
}

// Start returns when both programs listen. On Linux they end with this process, however that ends.
func Start(c Config) (*Stack, error) {
	s := &Stack{nodes: c.Nodes, token: c.Token}
	if err := s.start(c); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Stack) start(c Config) error {
	prometheus, alertmanager, err := findPrograms()
	if err != nil {
		return err
	}
	if s.dir, err = os.MkdirTemp("", "openclaw-alerts-*"); err != nil {
		return err
	}
	l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	s.receiver = &http.Server{Handler: s.inbox.handler(), ReadHeaderTimeout: 5 * time.Second}
	go func() { _ = s.receiver.Serve(l) }() // until Close

	if err := s.writeShipped(c, "http://"+l.Addr().String()); err != nil {
		return err
	}
	s.Alertmanager, err = s.run(alertmanager, "--config.file="+filepath.Join(s.dir, routesFile),
		"--storage.path="+filepath.Join(s.dir, "silences"), "--cluster.listen-address=")
	if err != nil {
		return err
	}
	config := fmt.Sprintf(prometheusConfig, strings.TrimPrefix(s.Alertmanager, "http://"), c.Jobs)
	if err := s.write("prometheus.yml", config); err != nil {
		return err
	}
	s.Prometheus, err = s.run(prometheus, "--config.file="+filepath.Join(s.dir, "prometheus.yml"),
		"--storage.tsdb.path="+filepath.Join(s.dir, "data"), "--storage.tsdb.retention.time=6h",
		"--rules.alert.resend-delay="+(time.Minute/Speed).String())
	return err
}

// The scrape interval is the usual 15s, divided by Speed.
const prometheusConfig = `global: {scrape_interval: 1500ms, scrape_timeout: 1500ms}
rule_files: [rules/*.yml]
alerting: {alertmanagers: [{static_configs: [{targets: [%q]}]}]}
scrape_configs: %s
`

// writeShipped copies the shipped files, with faster timers and local receivers.
func (s *Stack) writeShipped(c Config, inboxURL string) error {
	for _, pattern := range []string{"rules/*.yml", "alertmanager/templates/*.tmpl", routesFile} {
		names, err := fs.Glob(c.Files, pattern)
		if err != nil {
			return err
		}
		for _, name := range names {
			text, err := fs.ReadFile(c.Files, name)
			if err == nil && name == routesFile {
				text, err = localRoutes(text, c, inboxURL)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			if err := s.write(name, faster(string(text))); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *Stack) write(name, text string) error {
	if err := os.MkdirAll(filepath.Join(s.dir, path.Dir(name)), 0o700); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600)
}

func (s *Stack) run(command string, args ...string) (url string, err error) {
	p, err := program.Start(command, append(args, "--web.listen-address=127.0.0.1:0")...)
	if err != nil {
		return "", err
	}
	s.programs = append(s.programs, p)
	return "http://" + p.Addr, nil
}

// Log returns what the programs have logged.
func (s *Stack) Log() (text string) {
	for _, p := range s.programs {
		text += p.Log.String()
	}
	return text
}

// Close ends the programs and removes their files.
func (s *Stack) Close() (err error) {
	for _, p := range s.programs {
		p.Kill()
	}
	if s.receiver != nil {
		err = s.receiver.Close()
	}
	return errors.Join(err, os.RemoveAll(s.dir))
}
