package ctl

import (
	"errors"
	"fmt"
	"io"
	"net/textproto"
	"os"
	"slices"
	"strings"

	"github.com/openclaw/edge/cmd/cli"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/tools"
)

type replayCmd struct {
	Log    []string     `arg:"" help:"Access logs, which may be gzipped, or - for standard input."`
	Config string       `required:"" placeholder:"FILE" help:"Config file with the limits to try."`
	Limit  string       `placeholder:"GROUP" help:"Play only this limit, or the limits of this group together (default: each limit alone)."`
	Format string       `placeholder:"FORMAT" help:"The log_format string of nginx that wrote the logs (default: detect the format)."`
	Field  cli.Repeated `placeholder:"NAME=FIELD" help:"Read time, ip, method, host, uri, status or a header from a dotted JSON path, a variable of --format, or from remote_user. Repeat the flag for more fields."`
	Top    int          `short:"n" default:"10" placeholder:"N" help:"Number of most denied keys to list for each limit (default ${default})."`
}

func (*replayCmd) Help() string {
	return `The command plays the logged requests as one node would decide them, without strict, shadow or customers' plans. It calls no node
and writes no file. It reads the common and combined formats, with an optional virtual host, the defaults of HAProxy and
Envoy, and the JSON of Caddy, Traefik, Envoy Gateway, Istio and nginx's variable names.
A request is unknown for a limit if the log lacks something that the limit needs.`
}

func (*replayCmd) Examples() string {
	return `openclaw-edge replay access.log access.log.1.gz --config new.yaml
openclaw-edge replay app.jsonl --config new.yaml --limit site --field time=timestamp --field X-User-ID=user.id -o json`
}

func (c *replayCmd) Run(s *session) error {
	fields, err := parseFields(c.Field)
	if err != nil {
		return usageError{err}
	}
	if c.Top < 0 {
		return usageError{fmt.Errorf("-n %d: expected 0 or more", c.Top)}
	}
	cfg, warnings, err := config.ReadPolicy(c.Config)
	for _, w := range warnings {
		fmt.Fprintln(s.errs, w)
	}
	if err != nil {
		return err
	}
	var files logFiles
	defer files.close()
	for _, path := range c.Log {
		if err := files.open(path); err != nil {
			return err
		}
	}
	stop := s.progress(files.status)
	report, err := s.replay(cfg, tools.ReplayOptions{Logs: files.logs, Limit: c.Limit, Top: c.Top, Format: c.Format, Fields: fields})
	stop()
	if err != nil {
		return err
	}
	return s.showReplay(report)
}

// replay calls tools.Replay, and returns on Ctrl-C even if that is still blocked reading standard input.
func (s *session) replay(cfg config.Config, o tools.ReplayOptions) (*tools.ReplayReport, error) {
	var report *tools.ReplayReport
	done := make(chan error, 1)
	go func() {
		var err error
		report, err = tools.Replay(s.ctx, cfg, o)
		done <- err
	}()
	select {
	case err := <-done:
		return report, err
	case <-s.ctx.Done():
		return nil, errors.New("interrupted")
	}
}

// parseFields reads the values of --field.
func parseFields(flags []string) (map[string]string, error) {
	fields := map[string]string{}
	for _, flag := range flags {
		name, field, _ := strings.Cut(flag, "=")
		if !config.IsHeaderName(name) || slices.Contains(strings.Split(field, "."), "") {
			return nil, fmt.Errorf("--field %q: expected NAME=FIELD, such as ip=client.address or X-User-ID=remote_user", api.Redact(flag))
		}
		name = strings.ToLower(name)
		if !slices.Contains([]string{"time", "ip", "method", "host", "uri", "status"}, name) {
			name = textproto.CanonicalMIMEHeaderKey(name)
		}
		if fields[name] != "" {
			return nil, fmt.Errorf("--field %s is given twice", name)
		}
		fields[name] = field
	}
	return fields, nil
}

// logFiles is the open logs of a replay.
type logFiles struct {
	logs  []tools.ReplayLog
	files []*os.File
	infos []os.FileInfo
	read  byteCount
}

// open adds a file, or standard input for "-".
func (f *logFiles) open(path string) (err error) {
	file, label := os.Stdin, "standard input"
	if path != "-" {
		if file, err = os.Open(path); err != nil {
			return err
		}
		label = name(path)
		f.files = append(f.files, file)
	}
	info, err := file.Stat()
	switch {
	case err != nil:
		return err
	case info.IsDir():
		return fmt.Errorf("%s is a directory; name the logs in it", label)
	case slices.ContainsFunc(f.infos, func(other os.FileInfo) bool { return os.SameFile(info, other) }):
		return usageError{fmt.Errorf("%s is given twice, which would double its requests", label)}
	}
	f.infos = append(f.infos, info)
	f.logs = append(f.logs, tools.ReplayLog{Name: label, Reader: io.TeeReader(file, &f.read)})
	return nil
}

func (f *logFiles) close() {
	for _, file := range f.files {
		file.Close()
	}
}

// status returns a progress line with the number of bytes read. It includes the total size if all
// logs are regular files.
func (f *logFiles) status() string {
	read, total := f.read.Load(), int64(0)
	for _, info := range f.infos {
		if !info.Mode().IsRegular() {
			return "read " + fileSize(read)
		}
		total += info.Size()
	}
	return fmt.Sprintf("read %s of %s", fileSize(read), fileSize(max(read, total)))
}
