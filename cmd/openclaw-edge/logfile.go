package main

import (
	"os"
	"sync"
)

// logFile appends to the file that has a path now, so that the log follows a rotation with or
// without a signal. The last file stays open until the process exits, because closing it could wait
// for the disk.
type logFile struct {
	path   string
	failed func(error) // reports that the path cannot be opened again, once until it can

	mu        sync.Mutex // guards the fields below; only logWriter's goroutine and that of SIGHUP wait for it
	file      *os.File
	opened    os.FileInfo
	isFailing bool
}

func (l *logFile) open() error {
	file, err := os.OpenFile(l.path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	if l.file != nil {
		_ = l.file.Close() // its writes were not buffered
	}
	l.file = file
	l.opened, _ = file.Stat() // if this fails, the next write opens the path again
	return nil
}

// follow opens the path again if it no longer names the open file. If that fails, the log stays in
// the old file.
func (l *logFile) follow() {
	l.mu.Lock()
	now, err := os.Stat(l.path)
	if err != nil || !os.SameFile(now, l.opened) {
		err = l.open()
	}
	isNew := err != nil && !l.isFailing
	l.isFailing = err != nil
	l.mu.Unlock()
	if isNew {
		l.failed(err)
	}
}

func (l *logFile) Write(line []byte) (int, error) {
	l.follow()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.file.Write(line)
}
