package httpapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/url"
	"strings"
	"unicode/utf8"

	"github.com/go-faster/jx"

	"github.com/openclaw/edge/node/api"
)

// field is a parameter in a query or a body.
type field struct {
	name, value string
	raw         json.RawMessage // the JSON text of the value, for a JSON field; valid only during the visit
	invalid     error           // why the value cannot be read; nil if it can
}

const (
	badQuery = "invalid query string (%v); expected parameters such as ?cost=1"
	badBody  = `invalid request body (%v); expected a form such as cost=1, or JSON such as {"cost": 1}`
)

// eachBodyField visits the fields of a JSON object, a form or a multipart form. The error is
// visit's, or says that the body is malformed. Clients often send the wrong content type, so the
// body's first bytes decide.
func eachBodyField(contentType string, body []byte, visit func(field) error) error {
	if len(body) == 0 && contentType == "" {
		return nil
	}
	mediaType, options, _ := mime.ParseMediaType(contentType)
	if strings.HasPrefix(mediaType, "multipart/") && options["boundary"] != "" { // PHP sends an array as a multipart form, and browsers do so for a FormData
		return unreadable(eachPart(multipart.NewReader(bytes.NewReader(body), options["boundary"]), visit), badBody)
	}
	switch body = bytes.TrimSpace(bytes.TrimPrefix(body, []byte("\ufeff"))); {
	case len(body) == 0, string(body) == "[]", string(body) == "null": // PHP and other languages encode an empty object like this
		return nil
	case isUTF16Object(body):
		return api.Refuse(badBody, "not valid UTF-8")
	case body[0] == '{' || strings.HasSuffix(mediaType, "json") && !bytes.Contains(body, []byte("=")):
		return eachJSONField(body, visit)
	}
	return eachFormField(string(body), visit)
}

// isUTF16Object reports whether body starts like a JSON object in UTF-16, the encoding in which
// Windows PowerShell saves files.
func isUTF16Object(body []byte) bool {
	for _, start := range []string{"\xff\xfe{\x00", "\xfe\xff\x00{", "{\x00", "\x00{"} {
		if bytes.HasPrefix(body, []byte(start)) {
			return true
		}
	}
	return false
}

func eachFormField(text string, visit func(field) error) error {
	for pair := range strings.SplitSeq(text, "&") {
		if pair == "" {
			continue
		}
		name, value, _ := strings.Cut(pair, "=")
		f := field{name: name}
		if name, f.invalid = url.QueryUnescape(name); f.invalid == nil {
			f.name = name
			f.value, f.invalid = url.QueryUnescape(value)
		}
		if strings.Contains(pair, ";") {
			f.invalid = errors.New("invalid semicolon separator in query")
		}
		if err := visit(f); err != nil {
			return err
		}
	}
	return nil
}

func eachPart(in *multipart.Reader, visit func(field) error) error {
	for {
		part, err := in.NextPart()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		value, err := io.ReadAll(part)
		if err == nil {
			err = visit(field{name: part.FormName(), value: string(value)})
		}
		if err != nil {
			return err
		}
	}
}

// eachJSONField calls visit for each field of a JSON object, in order. It does not decode into a
// map, which would hide duplicate names.
func eachJSONField(body []byte, visit func(field) error) error {
	if !json.Valid(body) {
		return api.Refuse(badBody, "invalid JSON: "+json.Unmarshal(body, new(json.RawMessage)).Error())
	}
	if body[0] != '{' {
		return visit(field{invalid: errors.New("not a JSON object")})
	}
	return eachMember(jx.DecodeBytes(body), func(name string, raw jsontext.Value) error { return visit(jsonFieldOf(name, raw)) })
}

// eachMember reads the object that is next in a decoder, and calls visit for each member. The
// decoder is that of package jx, which takes a third of the time of package jsontext.
func eachMember(in *jx.Decoder, visit func(name string, raw jsontext.Value) error) error {
	var refused error // kept apart, because the decoder wraps errors
	err := in.ObjBytes(func(in *jx.Decoder, name []byte) error {
		raw, err := in.Raw()
		if err == nil {
			refused = visit(memberName(name), jsontext.Value(raw))
		}
		return cmp.Or(refused, err)
	})
	return cmp.Or(refused, err)
}

// isAtEnd reports whether a decoder has read the whole body, and that is valid UTF-8.
func isAtEnd(in *jx.Decoder, body []byte) bool {
	return errors.Is(in.Skip(), io.EOF) && utf8.Valid(body)
}

// memberName returns a name as a string. It allocates nothing for the most frequent ones.
func memberName(name []byte) string {
	switch string(name) {
	case "limit":
		return "limit"
	case "key":
		return "key"
	case "keys":
		return "keys"
	case "cost":
		return "cost"
	case "vote":
		return "vote"
	case "rater":
		return "rater"
	}
	return string(name)
}

// readWord returns the text of a JSON string or number.
func readWord(raw jsontext.Value) (string, error) {
	if raw.Kind() == '"' {
		var room [128]byte
		text, _ := jsontext.AppendUnquote(room[:0], raw) // as in package json, invalid UTF-8 becomes U+FFFD
		return string(text), nil
	}
	if raw.Kind() != '0' {
		return "", fmt.Errorf("%.64s must be a string or a number", api.Redact(string(raw)))
	}
	return plainNumber(string(raw)), nil
}

func jsonFieldOf(name string, raw []byte) field {
	f := field{name: name, raw: raw}
	switch {
	case string(raw) == "null": // JavaScript encodes NaN as null
		f.invalid = api.Refuse("%.64s must not be null; set a value or omit it", api.Redact(name))
	case !utf8.Valid(raw):
		f.invalid = errors.New("not valid UTF-8")
	default:
		if f.value, f.invalid = readWord(raw); f.invalid != nil {
			f.invalid = api.Refuse("%.64s must be a string or a number", api.Redact(name))
		}
	}
	return f
}
