package envoyconv

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/openclaw/edge/node/config"
)

// readPath reads a file, or the YAML files in and below a directory. It skips hidden entries, such
// as the ..data of a mounted ConfigMap.
func (c *converter) readPath(path string) {
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		c.readFile(path)
		return
	}
	err := fs.WalkDir(os.DirFS(path), ".", func(name string, d fs.DirEntry, err error) error {
		file := filepath.Join(path, name)
		switch hidden := name != "." && strings.HasPrefix(filepath.Base(name), "."); {
		case err != nil:
			return err
		case hidden && d.IsDir():
			return fs.SkipDir
		case hidden || d.IsDir():
		case !slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(name))) || !isRegular(file):
			c.warn(position{file: file}, "skipped, because it is not a .yaml, .yml or .json file; to convert it, pass it as an argument")
		default:
			c.readFile(file)
		}
		return nil
	})
	if err != nil {
		c.fail(position{file: path}, "%v", err)
	}
}

func isRegular(path string) bool {
	info, err := os.Stat(path)
	return err != nil || info.Mode().IsRegular() // if Stat fails, readFile reports the error
}

func (c *converter) readFile(path string) {
	text, err := config.ReadFile(path)
	if err != nil {
		if len(c.errs) < maxErrors {
			c.errs = append(c.errs, err)
		}
		return
	}
	before := len(c.errs) + c.documents
	(&reader{converter: c, file: path}).readText(strings.ToValidUTF8(string(text), "\uFFFD")) // a comment may be in any encoding
	if len(c.errs)+c.documents == before {
		c.warn(position{file: path}, "skipped, because it contains no rate limit config")
	}
}

// reader reads one text: a file, or a value of a ConfigMap.
type reader struct {
	*converter
	file     string
	embedded *yaml.Node // the value of the ConfigMap; nil for a file
}

func (r *reader) position(line int) position {
	switch {
	case r.embedded == nil:
	case r.embedded.Style&yaml.LiteralStyle != 0:
		line += r.embedded.Line
	default: // a quoted string, whose line numbers do not map to lines of the file
		line = r.embedded.Line
	}
	return position{r.file, line}
}

func (r *reader) at(n *yaml.Node) position { return r.position(n.Line) }

func (r *reader) readText(text string) {
	decoder := yaml.NewDecoder(strings.NewReader(text))
	for len(r.errs) < maxErrors {
		var document yaml.Node
		if err := decoder.Decode(&document); err != nil {
			if !errors.Is(err, io.EOF) {
				r.syntaxError(err, text)
			}
			return
		}
		if len(document.Content) > 0 && r.withinBounds(document.Content[0], 0) {
			r.readDocument(document.Content[0])
		}
	}
}

func (r *reader) syntaxError(err error, text string) {
	line, message := 1, err.Error()
	if e, ok := errors.AsType[*yaml.LoadError](err); ok {
		line, message = max(1, e.Mark.Line), e.Message
		if e.Mark.Line == 0 {
			line += strings.Count(text[:min(len(text), max(0, e.Mark.Index))], "\n")
		}
	}
	switch lines := strings.Split(text, "\n"); {
	case line > len(lines):
	case strings.HasPrefix(strings.TrimLeft(lines[line-1], " "), "\t"):
		message += "; indent with spaces, not tabs"
	case strings.HasPrefix(lines[line-1], "```"):
		message += "; remove the Markdown code fence lines"
	case strings.Contains(text, "{{"):
		message += "; if this is a template, render it first"
	}
	r.fail(r.position(line), "invalid YAML: %.200s", message)
}

// withinBounds reports whether a document, with its aliases expanded, stays within maxValues and
// maxDepth. The code that reads the document therefore needs no limits of its own.
func (r *reader) withinBounds(n *yaml.Node, depth int) bool {
	r.values++
	switch {
	case r.values > maxValues:
		r.fail(r.at(n), "the input has more than %d values, with YAML aliases expanded", maxValues)
		return false
	case depth > maxDepth:
		r.fail(r.at(n), "values are nested more than %d levels deep, or a YAML alias contains itself", maxDepth)
		return false
	case n.Alias != nil:
		return r.withinBounds(n.Alias, depth+1)
	}
	return !slices.ContainsFunc(n.Content, func(child *yaml.Node) bool { return !r.withinBounds(child, depth+1) })
}

// configField finds a rate limit config among the values of a ConfigMap, even if it is not valid YAML.
var configField = regexp.MustCompile(`(?m)^"?(domain|descriptors)"?\s*:|^\s*\{\s*"?domain"?\s*:`)

// readDocument reads a YAML document that is either a rate limit config or a Kubernetes manifest
// with such configs.
func (r *reader) readDocument(n *yaml.Node) {
	if isNull(n) {
		return
	}
	fields := r.fields(n, "the document")
	switch kind := fields.get("kind"); {
	case fields == nil:
	case kind == nil || r.embedded != nil:
		r.readDomain(n, fields)
	case kind.Value == "ConfigMap" && !isNull(fields.get("data")):
		for _, f := range r.fields(fields.get("data"), "data") {
			text := f.value.Value
			if configField.MatchString(text) && strings.Contains(text, "descriptors") {
				r.values += len(text) / 4
				if r.withinBounds(f.value, 0) { // aliases can repeat a long text
					(&reader{r.converter, r.file, f.value}).readText(text)
				}
			}
		}
	case strings.HasSuffix(kind.Value, "List"):
		for _, item := range r.list(fields.get("items"), "items") {
			r.readDocument(item)
		}
	}
}
