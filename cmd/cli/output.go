package cli

import (
	"fmt"
	"io"
	"os"
	"sync"
)

// Output is a command's standard output. It remembers the first error, so that a command can print
// without checking each write, and still does not succeed with a cut or empty output.
type Output struct {
	to  io.Writer
	mu  sync.Mutex // guards err, and serializes the writes
	err error
}

// NewOutput returns an Output that writes to w.
func NewOutput(w io.Writer) *Output { return &Output{to: w} }

// Write writes nothing after an error, so that the output has no gap.
func (o *Output) Write(p []byte) (n int, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.err == nil {
		n, o.err = o.to.Write(p)
	}
	return n, o.err
}

// Err returns an error if a write has failed.
func (o *Output) Err() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.err == nil {
		return nil
	}
	return fmt.Errorf("the output is incomplete: %w; free some space or redirect it elsewhere, and note that any change by the command is in effect", o.err)
}

// ExitCode returns the exit code of a command that has ended with the given one. If a write has
// failed, that is 1, and it reports the error to errs, unless the command has failed already.
func (o *Output) ExitCode(code int, errs io.Writer) int {
	err := o.Err()
	if err == nil || code == 1 {
		return code
	}
	fmt.Fprintln(errs, err)
	return 1
}

// File returns the file that w writes to, or nil.
func File(w io.Writer) *os.File {
	if o, ok := w.(*Output); ok {
		w = o.to
	}
	file, _ := w.(*os.File)
	return file
}
