//go:build !linux

package lane

import "net"

type socket struct{ net.Conn }

func (s *session) run() { s.runPlain() }

func (*socket) isOpen() bool { return false }
