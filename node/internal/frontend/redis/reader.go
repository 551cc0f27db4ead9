package redis

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"unsafe"
)

// A command is a RESP array of bulk strings, or an inline command as people type it:
//
//	*3\r\n $4\r\nTAKE\r\n $3\r\napi\r\n $5\r\nalice\r\n      TAKE api alice\r\n
const (
	maxWords   = 24
	maxCommand = 8 << 10 // the maximum size of a command in bytes, which is also the size of a connection's read buffer
)

var errCommand = errors.New("malformed or oversized command; the maximum is 24 arguments and 8 KiB")

// reader parses commands from src. The words that it returns point into its buffer, and are valid
// until the next call of fill.
type reader struct {
	src      io.Reader
	buf      [maxCommand]byte
	from, to int // buf[from:to] has been received but not parsed yet
	words    [maxWords][]byte
}

// next returns the words of the next complete command in the buffer, or nil if there is none.
func (r *reader) next() ([][]byte, error) {
	for r.from < r.to {
		b := r.buf[r.from:r.to]
		if b[0] == '*' {
			words, size, err := r.array(b)
			r.from += size
			if len(words) > 0 || size == 0 || err != nil {
				return words, err
			}
			continue
		}
		end := bytes.IndexByte(b, '\n')
		if end < 0 {
			return nil, nil
		}
		r.from += end + 1
		words := r.words[:0]
		for word := range bytes.FieldsSeq(b[:end]) {
			if len(words) == maxWords {
				return nil, errCommand
			}
			words = append(words, word)
		}
		if len(words) > 0 { // skip empty lines
			return words, nil
		}
	}
	return nil, nil
}

// array parses a RESP array at the start of b, and returns its words and its size in bytes. The
// size is 0 if the array is incomplete.
func (r *reader) array(b []byte) (words [][]byte, size int, err error) {
	count, at, err := number(b, 0, '*', maxWords)
	if at == 0 || err != nil {
		return nil, 0, err
	}
	for i := range count {
		length, begin, err := number(b, at, '$', maxCommand)
		if begin == 0 || err != nil {
			return nil, 0, err
		}
		if at = begin + length + 2; len(b) < at {
			return nil, 0, nil
		}
		if b[at-2] != '\r' || b[at-1] != '\n' {
			return nil, 0, errCommand
		}
		r.words[i] = b[begin : begin+length : begin+length]
	}
	return r.words[:count], at, nil
}

// number parses a line such as "$4" at the given offset, and returns its value and the offset of
// the next line, which is 0 if the line is incomplete.
func number(b []byte, at int, kind byte, most int) (n, next int, err error) {
	if at >= len(b) {
		return 0, 0, nil
	}
	if b[at] != kind {
		return 0, 0, errCommand
	}
	for i := at + 1; i < len(b); i++ {
		switch c := b[i]; {
		case c >= '0' && c <= '9':
			if n = 10*n + int(c-'0'); n > most {
				return 0, 0, errCommand
			}
		case c != '\r' || i == at+1:
			return 0, 0, errCommand
		case i+1 == len(b):
			return 0, 0, nil
		case b[i+1] != '\n':
			return 0, 0, errCommand
		default:
			return n, i + 2, nil
		}
	}
	return 0, 0, nil
}

// waiting reports whether the buffer holds an incomplete command.
func (r *reader) waiting() bool { return r.from < r.to }

// fill blocks until more input has been read into the buffer. It returns errCommand if one command
// has filled the whole buffer.
func (r *reader) fill() error {
	if r.from > 0 {
		r.to = copy(r.buf[:], r.buf[r.from:r.to])
		r.from = 0
	}
	if r.to == len(r.buf) {
		return errCommand
	}
	n, err := r.src.Read(r.buf[r.to:])
	r.to += n
	if n > 0 {
		return nil
	}
	return err
}

// is reports whether a word equals the given name, in any letter case.
func is(word []byte, name string) bool {
	return len(word) == len(name) && strings.EqualFold(view(word), name)
}

// view returns the bytes as a string, without a copy. Code that keeps the string must copy it.
func view(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// texts returns a copy of each word.
func texts(words [][]byte) []string {
	all := make([]string, len(words))
	for i, word := range words {
		all[i] = string(word)
	}
	return all
}
