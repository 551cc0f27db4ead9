package ctl

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// askForAddresses returns the content of addresses.json from a node that could not write the file,
// or nil. Such a node offers it on an abstract Unix socket, which is named after its lock file.
//
// Any user can take that name, and would then be sent the operator token. So the socket must belong
// to the owner of the lock file, or to root.
func askForAddresses(dir string) []byte {
	var lock syscall.Stat_t
	if syscall.Stat(filepath.Join(dir, "lock"), &lock) != nil {
		return nil
	}
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC|syscall.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil
	}
	name := fmt.Sprintf("@openclaw-edge/%d/%d", lock.Dev, lock.Ino)
	conn := os.NewFile(uintptr(fd), name)
	defer func() { _ = conn.Close() }()
	if syscall.Connect(fd, &syscall.SockaddrUnix{Name: name}) != nil {
		return nil
	}
	owner, err := syscall.GetsockoptUcred(fd, syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	if err != nil || owner.Uid != lock.Uid && owner.Uid != 0 || conn.SetDeadline(time.Now().Add(time.Second)) != nil {
		return nil
	}
	content, _ := io.ReadAll(io.LimitReader(conn, 64<<10)) // a part is no valid JSON
	return content
}
