package ctl

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// askForAddresses returns the content of addresses.json from a node that could not write the file,
// or nil. Such a node offers it on an abstract Unix socket, which is named after its directory.
//
// Any user can take that name, and would then be sent the operator token. So the socket must belong
// to this user, to root, or to the owner of the directory or its lock file.
func askForAddresses(dir string) []byte {
	var id, lock syscall.Stat_t
	if syscall.Stat(dir, &id) != nil {
		return nil
	}
	_ = syscall.Stat(filepath.Join(dir, "lock"), &lock) // without the file, its owner is root
	trusted := []uint32{uint32(os.Geteuid()), 0, id.Uid, lock.Uid}
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC|syscall.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil
	}
	name := fmt.Sprintf("@openclaw-edge/%d/%d", id.Dev, id.Ino)
	conn := os.NewFile(uintptr(fd), name)
	defer func() { _ = conn.Close() }()
	if syscall.Connect(fd, &syscall.SockaddrUnix{Name: name}) != nil {
		return nil
	}
	owner, err := syscall.GetsockoptUcred(fd, syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	if err != nil || !slices.Contains(trusted, owner.Uid) || conn.SetDeadline(time.Now().Add(time.Second)) != nil {
		return nil
	}
	content, _ := io.ReadAll(io.LimitReader(conn, 64<<10)) // a part is no valid JSON
	return content
}
