package ctl

import (
	"fmt"
	"io"
	"net/http"
	"os"
)

// upload posts a file, or standard input for "-", and reads the response as the ask method does.
func (s *session) upload(path, file string, v any) error {
	in := os.Stdin
	if file != "-" {
		var err error
		if in, err = os.Open(file); err != nil {
			return err
		}
		defer in.Close()
	}
	info, err := in.Stat()
	if err != nil {
		return err
	}
	if info.IsDir() {
		return fmt.Errorf("%s is a directory", file)
	}
	ctx, sent, cancel := s.startTransfer()
	defer cancel()
	stop := s.progress(func() string {
		if n := sent.Load(); n == 0 || n != info.Size() {
			return "sent " + fileSize(n)
		}
		return "sent " + fileSize(info.Size()) + "; the node is checking and applying it"
	})
	// With the Expect header, a node that rejects the token says so before the file is sent.
	status, body, err := s.exchange(ctx, request{method: "POST", path: path, body: io.TeeReader(in, sent),
		header: http.Header{"Content-Type": {"application/octet-stream"}, "Expect": {"100-continue"}}})
	stop()
	if _, err := s.decode(status, body, err, v); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return nil
}
