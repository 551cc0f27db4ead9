package config

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"strings"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/openclaw/edge/crdt"
)

// JSONSchema returns a JSON Schema (draft 2020-12) of the config file, for completion and
// validation in editors. It covers names, types and ranges. Only Parse checks rules that involve
// several settings, and the ranges of values that are written as strings.
func JSONSchema() []byte {
	root := objectSchema(reflect.TypeFor[fileSchema]())
	maps.Copy(root, jsonSchema{
		"$schema": "https://json-schema.org/draft/2020-12/schema",
		"title":   "OpenClaw Edge configuration",
		"type":    "object",
	})
	text, err := json.MarshalIndent(root, "", "  ")
	if err != nil {
		panic(err) // a malformed tag in schema.go
	}
	return append(text, '\n')
}

type jsonSchema map[string]any

// The strings that at.parse accepts, in the syntax that Go and ECMAScript have in common.
const (
	integerPattern  = `[0-9][0-9_]*(\.[0-9]+)?([eE][+-]?[0-9]+)?[kK]?`
	durationPattern = `(([0-9]+\.?[0-9]*|\.[0-9]+) *(ns|us|µs|ms|` + unitPattern + `) *)+`
	unitPattern     = `[smhdw]|(sec|second|min|minute|hr|hour|day|week)s?`
	ratePattern     = `[0-9]{1,12}(\.[0-9]{1,9})?([eE][+-]?[0-9]{1,3})?(( ?r?/ ?| per )((` + unitPattern + `)s?|` + durationPattern + `))?`
	percentPattern  = `(100|[1-9][0-9]?)(\.0+)? *%|0?\.[0-9]+`
)

var calendarWindows = []string{"second", "minute", "hour", "day", "week", "month", "year", "lifetime"}

func objectSchema(t reflect.Type) jsonSchema {
	properties, required := jsonSchema{}, []string{}
	for _, s := range settingsOf(t) {
		properties[s.name] = s.schema()
		if s.is("required") {
			required = append(required, s.name)
		}
	}
	// A section is null if all of its lines are commented out.
	object := jsonSchema{"type": []string{"object", "null"}, "properties": properties, "additionalProperties": false}
	if len(required) > 0 {
		object["required"] = required
	}
	return object
}

func (s setting) schema() jsonSchema {
	schema, description := s.schemaOf(valueType(s.Type)), s.doc()
	if low, high, ok := boundsOf(s.Tag, "range"); ok {
		description += fmt.Sprintf(" Range: %s to %s.", low, high)
	}
	if unset := s.Tag.Get("unset"); unset != "" {
		description += " Default: " + unset + "."
	}
	schema["description"] = description
	if text, ok := s.Tag.Lookup("default"); ok {
		var value any
		if err := yaml.Unmarshal([]byte(text), &value); err != nil {
			panic(err) // a malformed tag in schema.go
		}
		schema["default"] = value
	}
	return schema
}

// schemaOf returns the schema of the setting's type, or of a type nested in it.
func (s setting) schemaOf(t reflect.Type) jsonSchema {
	if values := enumOf(s.Tag); len(values) > 0 {
		return keywordSchema(values)
	}
	switch t {
	case reflect.TypeFor[string]():
		return jsonSchema{"type": "string"}
	case reflect.TypeFor[bool]():
		return scalarSchema("boolean", anyCase("true|false"))
	case reflect.TypeFor[uint64]():
		return s.withBounds(scalarSchema("integer", integerPattern), "range", "minimum", "maximum")
	case reflect.TypeFor[capacity]():
		return s.withBounds(scalarSchema("integer", integerPattern+"|"+anyCase("unlimited")), "range", "minimum", "maximum").
			with(jsonSchema{"examples": []any{100, "unlimited"}})
	case reflect.TypeFor[time.Duration]():
		return stringSchema(durationPattern)
	case reflect.TypeFor[crdt.Rate]():
		return scalarSchema("number", ratePattern).with(jsonSchema{"exclusiveMinimum": 0, "maximum": crdt.MaxRate, "examples": []any{10, "600/m"}})
	case reflect.TypeFor[headerSchema]():
		return anyOf(s.schemaOf(reflect.TypeFor[valueList]()), s.schemaOf(reflect.TypeFor[mapping[matcherList]]()))
	case reflect.TypeFor[matcherSchema]():
		return anyOf(jsonSchema{"type": "string"}, objectSchema(reflect.TypeFor[expressionSchema]()).with(jsonSchema{"type": "object"}))
	case reflect.TypeFor[status]():
		return scalarSchema("integer", "[1-5]([0-9]{2}|[xX]{2})").with(jsonSchema{"minimum": 100, "maximum": 599, "examples": []any{404, "4xx"}})
	case reflect.TypeFor[percent]():
		return scalarSchema("number", percentPattern).with(jsonSchema{"minimum": 0.01, "exclusiveMaximum": 1, "examples": []any{"80%"}})
	case reflect.TypeFor[crdt.Interval]():
		return anyOf(keywordSchema(calendarWindows),
			stringSchema(`([0-9.]+ *(`+anyCase("s|m|h|d|w|secs?|seconds?|mins?|minutes?|hrs?|hours?|days?|weeks?")+") *)+"))
	}
	switch {
	case isMapping(t):
		return jsonSchema{"type": []string{"object", "null"}, "additionalProperties": s.schemaOf(elemType(t))}
	case t.Kind() == reflect.Slice:
		return s.listSchema(t)
	case t.Kind() != reflect.Struct:
		panic("config: no JSON Schema for " + t.String())
	}
	if short, ok := shorthandOf(t); ok {
		return anyOf(objectSchema(t), short.schema())
	}
	return objectSchema(t)
}

func (s setting) listSchema(t reflect.Type) jsonSchema {
	item := s.schemaOf(elemType(t))
	if elemType(t) == reflect.TypeFor[keySchema]() { // a limit may refer to a key by name
		item = anyOf(item, jsonSchema{"type": "string", "examples": []string{"ip", "global"}})
	}
	list := s.withBounds(jsonSchema{"type": []string{"array", "null"}, "items": item}, "items", "minItems", "maxItems")
	if s.is("required") {
		list["type"] = "array"
	}
	if isOneOrMore(t) {
		return anyOf(item, list)
	}
	return list
}

func (s setting) withBounds(schema jsonSchema, tag, lowKeyword, highKeyword string) jsonSchema {
	if low, high, ok := boundsOf(s.Tag, tag); ok {
		schema[lowKeyword], schema[highKeyword] = json.Number(low), json.Number(high)
	}
	return schema
}

func (s jsonSchema) with(more jsonSchema) jsonSchema {
	maps.Copy(s, more)
	return s
}

func anyOf(schemas ...jsonSchema) jsonSchema { return jsonSchema{"anyOf": schemas} }

func stringSchema(pattern string) jsonSchema {
	return jsonSchema{"type": "string", "pattern": `^\s*(` + pattern + `)\s*$`}
}

// scalarSchema accepts a value of a JSON type, or a string that matches pattern.
func scalarSchema(jsonType, pattern string) jsonSchema {
	return stringSchema(pattern).with(jsonSchema{"type": []string{jsonType, "string"}})
}

// keywordSchema accepts the values in any case. The enum is what editors offer for completion.
func keywordSchema(values []string) jsonSchema {
	return anyOf(jsonSchema{"enum": values}, stringSchema(anyCase(strings.Join(values, "|"))))
}

// anyCase makes the letters of a pattern case-insensitive. JSON Schema has no flag for that.
func anyCase(pattern string) string {
	var b strings.Builder
	for _, r := range pattern {
		if 'a' <= r && r <= 'z' {
			fmt.Fprintf(&b, "[%c%c]", r, r-'a'+'A')
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
