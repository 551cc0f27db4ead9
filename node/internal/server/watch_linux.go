package server

import (
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// maxWritePause is how long a reload waits for a program that has stopped writing to a file, but
// keeps it open.
const maxWritePause = 10 * time.Second

// isBeingWritten reports whether a program has the file open for writing and has changed it within
// maxWritePause. It tries to take a read lease, which the kernel denies while there is a writer.
// This works only for root and for the owner of the file.
func isBeingWritten(path string) bool {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() || time.Since(info.ModTime()).Abs() > maxWritePause {
		return false
	}
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close() // closing the file also releases the lease
	_, err = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_RDLCK)
	return errors.Is(err, unix.EAGAIN)
}
