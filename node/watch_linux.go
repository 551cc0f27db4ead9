package node

import (
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// maxWritePause is how long a reload waits for a program that has stopped writing to a file, but keeps it open.
const maxWritePause = 10 * time.Second

// isBeingWritten reports whether a program has a file open for writing, and has changed it lately. The kernel then refuses a read lease.
// It tells that only to root and to the owner of the file.
func isBeingWritten(path string) bool {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() || time.Since(info.ModTime()).Abs() > maxWritePause {
		return false
	}
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close() // which ends the lease
	_, err = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_RDLCK)
	return errors.Is(err, unix.EAGAIN)
}
