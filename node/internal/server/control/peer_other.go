//go:build !linux

package control

import (
	"errors"
	"net"
)

const isSupported = false

func peerOf(*net.UnixConn) (pid, uid int, err error) { return 0, 0, errors.ErrUnsupported }
