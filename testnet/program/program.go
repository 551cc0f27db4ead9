// Package program runs programs for tests and testnets.
//
//	Run(cmd)            ─▶ *Child: any program, that ends with this one
//	Start(path, args…)  ─▶ *Program: a Child that says in its log where it listens, such as Prometheus,
//	                       Alertmanager or openclaw-edge
//	Output              what a program says, read while it is written
//	FreePort            a port for one that has to be told where to listen
package program

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"time"
)

// Program is a process that listens.
type Program struct {
	*Child
	Addr string // HOST:PORT
	Log  Output
}

const listensWithin = 30 * time.Second

// Other fields may come between the message and the address. Their order differs between versions of Prometheus.
var listening = regexp.MustCompile(`msg="?(?:Listening on|listening)"?(?: \w+=\S+)*? (?:address|metrics|http)="?(?:http://)?(127\.0\.0\.1:\d+)["/\s]`)

// Start starts a program and waits until it listens on loopback.
func Start(path string, args ...string) (*Program, error) {
	p, cmd := &Program{}, exec.Command(path, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C in a terminal is for the one that started it
	cmd.Stderr = &p.Log
	var err error
	if p.Child, err = Run(cmd); err != nil {
		return nil, fmt.Errorf("program: %w", err)
	}
	for end := time.Now().Add(listensWithin); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if m := listening.FindStringSubmatch(p.Log.String()); m != nil {
			p.Addr = m[1]
			return p, nil
		}
		select {
		case <-p.Ended:
			return nil, fmt.Errorf("program: %s ended before it listened:\n%s", filepath.Base(path), &p.Log)
		default:
		}
	}
	p.Kill()
	return nil, fmt.Errorf("program: %s does not listen after %v:\n%s", filepath.Base(path), listensWithin, &p.Log)
}
