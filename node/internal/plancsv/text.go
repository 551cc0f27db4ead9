package plancsv

import (
	"bytes"
	"errors"
	"fmt"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
)

// decode returns a file as UTF-8 without a byte order mark, with lines that end in LF or CRLF. Legacy code pages are rejected: nothing says which one
// a file uses, and a wrong guess would give a plan to another customer.
func decode(data []byte) (text []byte, err error) {
	startsWith := func(prefix string) bool { return bytes.HasPrefix(data, []byte(prefix)) }
	utf16 := true
	switch {
	case startsWith("PK\x03\x04") || startsWith("\xd0\xcf\x11\xe0"):
		return nil, errors.New("the file is a spreadsheet workbook or an archive; save the sheet as CSV")
	case startsWith("\xfe\xff") || startsWith("\x00"):
		text, err = unicode.UTF16(unicode.BigEndian, unicode.UseBOM).NewDecoder().Bytes(data)
	case startsWith("\xff\xfe") || len(data) > 1 && data[1] == 0:
		text, err = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewDecoder().Bytes(data)
	default:
		text, utf16 = data, false
	}
	if err != nil {
		return nil, err
	}
	text = bytes.TrimRight(bytes.TrimLeft(text, "\ufeff"), "\x1a") // the end-of-file character of DOS
	if end := bytes.IndexAny(text, "\r\n"); end >= 0 && text[end] == '\r' && !bytes.HasPrefix(bytes.TrimLeft(text[end:], "\r"), []byte("\n")) {
		text = bytes.ReplaceAll(text, []byte("\r"), []byte("\n")) // "CSV (Macintosh)"
	}
	number := 0
	for line := range bytes.Lines(text) {
		number++
		if !utf8.Valid(line) || bytes.IndexByte(line, 0) >= 0 || utf16 && bytes.Contains(line, []byte("\ufffd")) {
			return nil, fmt.Errorf(`line %d: the text is neither UTF-8 nor UTF-16; save the file as "CSV UTF-8"`, number)
		}
	}
	return text, nil
}
