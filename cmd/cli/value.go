package cli

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
)

// Repeated is a flag that may be given several times. Unlike with []string, a comma is part of the
// value.
type Repeated []string

// set parses text and stores the result in the struct field.
func (v *Value) set(text string) error {
	var err error
	switch field := v.field.Addr().Interface().(type) {
	case *string:
		*field = text
	case **string: // stays nil unless the flag is given, which distinguishes an empty value from a missing one
		*field = &text
	case *[]string: // a list flag takes comma-separated values, and may be repeated
		switch {
		case v.arg:
			*field = append(*field, text)
		case text != "":
			*field = append(*field, strings.Split(strings.TrimSuffix(text, ","), ",")...)
		}
	case *Repeated:
		*field = append(*field, text)
	case *bool:
		switch strings.ToLower(text) {
		case "true", "1", "yes":
			*field = true
		case "false", "0", "no":
			*field = false
		default:
			err = fmt.Errorf("expected true, false, yes, no, 1 or 0 but got %q", api.Redact(text))
		}
	case *time.Duration:
		if *field, err = time.ParseDuration(text); err != nil {
			err = fmt.Errorf("expected a duration such as 500ms, 30s or 2m but got %q", api.Redact(text))
		}
	case *int, *int64:
		var n int64
		if n, err = strconv.ParseInt(unpadded(text), 0, v.field.Type().Bits()); err != nil {
			err = numberError(err, "an integer", text)
		}
		v.field.SetInt(n)
	case *uint64:
		if *field, err = strconv.ParseUint(unpadded(text), 0, 64); err != nil {
			err = numberError(err, "a non-negative integer", text)
		}
	default:
		panic(fmt.Sprintf("cli: --%s is a %T, which set cannot read", v.Name, field))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", v.label(), err)
	}
	v.given = true
	return nil
}

// leadingZeros matches a zero-padded decimal number.
var leadingZeros = regexp.MustCompile(`^([+-]?)0[0_]*(\d[\d_]*)$`)

// unpadded removes leading zeros, so that strconv reads 010 as ten and not as octal. 0x10 and 1_000
// keep their meaning.
func unpadded(text string) string { return leadingZeros.ReplaceAllString(text, "$1$2") }

// numberError converts an error from strconv into a message for the user.
func numberError(err error, want, text string) error {
	if errors.Is(err, strconv.ErrRange) {
		return fmt.Errorf("%s is out of range", text)
	}
	return fmt.Errorf("expected %s but got %q", want, api.Redact(text))
}

func (v *Value) isBool() bool { return v.field.Kind() == reflect.Bool }

// many reports whether v is a []string, and so accepts several values.
func (v *Value) many() bool {
	_, ok := v.field.Interface().([]string)
	return ok
}

// label returns the name of v as messages show it, such as --cost, <limit>, <key> ... or [<subject>].
func (v *Value) label() string {
	if !v.arg {
		return "--" + v.Name
	}
	text := "<" + v.Name + ">"
	if v.many() {
		text += " ..."
	}
	if !v.required {
		text = "[" + text + "]"
	}
	return text
}

// Summary returns the name as the help shows it, with a placeholder for the value of a flag: --cost=N.
func (v *Value) Summary() string {
	if v.arg || v.isBool() {
		return v.label()
	}
	if v.bare != "" {
		return v.label() + "[=" + strings.Join(v.Enum, "|") + "]"
	}
	text := v.Placeholder
	switch {
	case text != "":
	case v.Default != "" && (v.field.Kind() == reflect.String || v.many()):
		text = strconv.Quote(v.Default)
	case v.Default != "":
		text = v.Default
	default:
		text = strings.ToUpper(v.Name)
	}
	if v.many() {
		text += ",..."
	}
	return v.label() + "=" + text
}
