//go:build !linux

package server

import "errors"

func serveAddresses(string, []byte) (stop func(), err error) {
	return nil, errors.New("commands need --addr to reach this node")
}
