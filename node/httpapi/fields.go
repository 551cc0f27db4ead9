package httpapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"mime"
	"mime/multipart"
	"net/url"
	"strings"
	"unicode/utf8"

	"github.com/openclaw/edge/node/api"
)

// field is a parameter in a query or a body.
type field struct {
	name, value string
	raw         json.RawMessage // of a JSON field; valid during the visit
	bare        bool            // it is only text, without = and a value
	invalid     error           // why its value cannot be read
}

const (
	badQuery = "invalid query string (%v); expected parameters such as ?cost=1"
	badBody  = `invalid request body (%v); expected a form such as cost=1, or JSON such as {"cost": 1}`
)

// eachBodyField visits the fields of a JSON object, a form or a multipart form. The error is visit's, or says that the body is malformed.
// Clients often send the wrong content type, so the body's first bytes decide.
func eachBodyField(contentType string, body []byte, visit func(field) error) error {
	mediaType, options, _ := mime.ParseMediaType(contentType)
	if strings.HasPrefix(mediaType, "multipart/") && options["boundary"] != "" { // as PHP sends an array, and browsers a FormData
		return unreadable(eachPart(multipart.NewReader(bytes.NewReader(body), options["boundary"]), visit), badBody)
	}
	switch body = bytes.TrimSpace(bytes.TrimPrefix(body, []byte("\ufeff"))); {
	case len(body) == 0, string(body) == "[]", string(body) == "null": // as PHP and others write an object without fields
		return nil
	case isUTF16Object(body):
		return api.Refuse(badBody, "not valid UTF-8")
	case body[0] == '{' || strings.HasSuffix(mediaType, "json") && !bytes.Contains(body, []byte("=")):
		return eachJSONField(body, visit)
	}
	return eachFormField(string(body), visit)
}

// isUTF16Object recognizes JSON as Windows PowerShell saves it.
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
		name, value, named := strings.Cut(pair, "=")
		f := field{name: name, bare: !named}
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

// eachJSONField visits the fields one by one, as a map would lose all but the last of two with one name.
func eachJSONField(body []byte, visit func(field) error) error {
	var raw json.RawMessage
	if err := json.Unmarshal(body, &raw); err != nil {
		return api.Refuse(badBody, "invalid JSON: "+err.Error())
	}
	if body[0] != '{' {
		return visit(field{bare: true, invalid: errors.New("not a JSON object")})
	}
	in := json.NewDecoder(bytes.NewReader(body))
	_, _ = in.Token() // {; this and the next calls cannot fail, as the text is valid
	for in.More() {
		name, _ := in.Token()
		_ = in.Decode(&raw)
		f := field{name: name.(string), raw: raw}
		var value word
		switch {
		case string(raw) == "null": // JavaScript writes NaN so
			f.invalid = api.Refuse("%.64s must not be null; set a value or omit it", api.Redact(f.name))
		case !utf8.Valid(raw):
			f.invalid = errors.New("not valid UTF-8")
		case value.UnmarshalJSON(raw) != nil:
			f.invalid = api.Refuse("%.64s must be a string or a number", api.Redact(f.name))
		}
		f.value = string(value)
		if err := visit(f); err != nil {
			return err
		}
	}
	return nil
}
