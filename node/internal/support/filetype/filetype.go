// Package filetype names the format of a file that could not be read as text.
package filetype

import (
	"cmp"
	"strings"

	"github.com/gabriel-vasile/mimetype"
)

// Binary returns the extension of the binary format that a file starts like, such as "xlsx", or "".
// Text can start like such a format, so the result must not decide whether a file is read.
func Binary(head []byte) string {
	format := mimetype.Detect(head)
	for f := format; f != nil; f = f.Parent() {
		if f.Is("text/plain") {
			return ""
		}
	}
	if format.Parent() == nil { // unknown
		return ""
	}
	return cmp.Or(strings.TrimPrefix(format.Extension(), "."), format.String())
}
