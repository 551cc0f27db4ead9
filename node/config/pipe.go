package config

import (
	"os"
	"runtime"
	"strings"
	"sync"
)

// pipes holds the config files that came through a pipe. Commands and reloads read a config file
// repeatedly, and a second read of a pipe would find nothing, or block. Other files are not kept,
// because a pipe may deliver a new secret each time.
var pipes sync.Map // path → pipe

type pipe struct {
	info os.FileInfo
	text string
}

// readConfig is ReadFile for a config file. If that can be read only once, ReadFile returns the
// same text from then on.
func readConfig(path string) ([]byte, error) {
	text, err := ReadFile(path)
	if err != nil {
		return text, err
	}
	if info, err := os.Stat(path); err == nil && isReadOnce(path, info) {
		pipes.Store(path, pipe{info, string(text)})
	}
	return text, nil
}

// isReadOnce reports whether reading a file consumes it. Only Linux opens the file behind a
// descriptor anew.
func isReadOnce(path string, info os.FileInfo) bool {
	isDescriptor := path == "/dev/stdin" || strings.HasPrefix(path, "/dev/fd/")
	return !info.Mode().IsRegular() || isDescriptor && runtime.GOOS != "linux"
}

// pipedText returns what readConfig has kept of a file.
func pipedText(path string) ([]byte, bool) {
	kept, ok := pipes.Load(path)
	if !ok {
		return nil, false
	}
	info, err := os.Stat(path)
	return []byte(kept.(pipe).text), err == nil && os.SameFile(info, kept.(pipe).info)
}
