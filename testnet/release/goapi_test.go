package release_test

import (
	"cmp"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/internal/released"
)

// Programs that import any package of a release still compile. A release's go.txt has one line for
// each name, field and method. The first release's go.txt is shorter: it has only the names that
// the second release dropped and a later one brought back.
func TestGoProgramsStillCompile(t *testing.T) {
	if testing.Short() {
		t.Skip("compiles all packages; run without -short")
	}
	if *record != "" {
		lines := slices.Sorted(maps.Keys(listAPI(t, released.Source(t, *record))))
		if err := os.WriteFile(surface{*record}.file("go"), []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	provided := provides(listAPI(t, "../.."))
	accepted := strings.Split(readFile(t, "accepted.txt"), "\n")
	forEachRelease(t, func(t *testing.T, r surface) {
		for _, line := range r.read(t, "go") {
			if !provided(withoutInternalDirs(line.head)) && !slices.Contains(accepted, line.head) {
				t.Errorf("removed or changed: %s", line.head)
			}
		}
	})
}

var (
	typeLine      = regexp.MustCompile(`^pkg (\S+), type (\w+) (?:= (.*))?`)
	qualifiedName = regexp.MustCompile(`[\w./-]+\.\w+`)
)

// provides returns a function that reports whether api still has a released line. A type may move
// behind an alias, an alias may become a type, a promoted field may become a direct one, and a
// receiver may lose its pointer.
func provides(api map[string]bool) func(line string) bool {
	all, moved := maps.Clone(api), map[string]string{}
	for line := range api {
		all[strings.Replace(line, " field ", " promoted field ", 1)] = true
		all[strings.Replace(line, "method (", "method (*", 1)] = true
		if m := typeLine.FindStringSubmatch(line); m != nil {
			all[fmt.Sprintf("pkg %s, type %s = %[1]s.%[2]s", m[1], m[2])] = true
			if m[3] != "" {
				moved[m[1]+"."+m[2]] = m[3]
			}
		}
	}
	return func(line string) bool {
		return all[line] || all[qualifiedName.ReplaceAllStringFunc(line, func(name string) string { return cmp.Or(moved[name], name) })]
	}
}

const module = "github.com/openclaw/edge/"

// apiLister collects the exported API of a module.
type apiLister struct {
	lines  map[string]bool
	todo   []types.Object
	seen   map[types.Object]bool               // hidden types that are in todo
	public map[*types.TypeName]*types.TypeName // the exported alias of a hidden type
}

// listAPI lists what the importable packages of the module in dir export, as the compiler sees it.
func listAPI(t *testing.T, dir string) map[string]bool {
	list := exec.Command("go", "list", "-export", "-deps", "-f", "{{if .GoFiles}}{{.ImportPath}} {{.Name}} {{.Export}}{{end}}", "./...")
	list.Dir, list.Stderr = dir, os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatal("go list: ", err)
	}
	l := &apiLister{lines: map[string]bool{}, seen: map[types.Object]bool{}, public: map[*types.TypeName]*types.TypeName{}}
	files := map[string]string{}
	compiled := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(files[path]) })
	for line := range strings.Lines(string(out)) { // dependencies come first
		f := strings.SplitN(strings.TrimSuffix(line, "\n"), " ", 3)
		path, name := f[0], f[1]
		files[path] = f[2]
		if !strings.HasPrefix(path, module) || name == "main" || internal(path) {
			continue
		}
		p, err := compiled.Import(path)
		if err != nil {
			t.Fatal(err)
		}
		l.addPackage(p)
	}
	for len(l.todo) > 0 { // describe may add more
		next := l.todo[0]
		l.todo = l.todo[1:]
		l.describe(next)
	}
	return l.lines
}

func (l *apiLister) addPackage(p *types.Package) {
	l.lines[fmt.Sprintf("pkg %s, package %s", short(p), p.Name())] = true
	for _, name := range p.Scope().Names() {
		o := p.Scope().Lookup(name)
		if !o.Exported() {
			continue
		}
		l.todo = append(l.todo, o)
		if alias, ok := o.(*types.TypeName); ok {
			if t, ok := types.Unalias(o.Type()).(*types.Named); ok && hidden(t.Obj()) && l.public[t.Obj()] == nil {
				l.public[t.Obj()] = alias
			}
		}
	}
}

func short(p *types.Package) string { return withoutInternalDirs(strings.TrimPrefix(p.Path(), module)) }

var internalDirs = regexp.MustCompile(`[\w/-]+/internal/(?:\w+/)*`)

// withoutInternalDirs shortens the path of each internal package in line to internal/NAME. Programs
// cannot import such a package, so it may move.
func withoutInternalDirs(line string) string { return internalDirs.ReplaceAllString(line, "internal/") }

func internal(path string) bool { return strings.Contains(path+"/", "/internal/") }

// hidden reports whether o belongs to this module and cannot be named by other modules.
func hidden(o types.Object) bool {
	return o.Pkg() != nil && strings.HasPrefix(o.Pkg().Path(), module) && (!o.Exported() || internal(o.Pkg().Path()))
}

// describe lists the API of one exported name: its declaration and, for a type, its fields and methods.
func (l *apiLister) describe(o types.Object) {
	say := func(format string, a ...any) { l.lines["pkg "+short(o.Pkg())+", "+fmt.Sprintf(format, a...)] = true }
	name, t := o.Name(), types.Unalias(o.Type())
	switch o := o.(type) {
	case *types.Const:
		say("const %s %s", name, l.text(t))
		if name != "Version" { // the protocol version is meant to grow
			say("const %s = %s", name, o.Val().ExactString())
		}
	case *types.Var:
		say("var %s %s", name, l.text(t))
	case *types.Func:
		say("func %s%s", name, l.text(t)[len("func"):])
	case *types.TypeName:
		if o.IsAlias() {
			target, _, _ := strings.Cut(l.text(t), "[$0") // a generic alias passes its parameters on
			say("type %s = %s", name, target)
		}
		if n, ok := o.Type().(interface{ TypeParams() *types.TypeParamList }); ok {
			name += l.typeParams(n.TypeParams())
		}
		l.members(name, t, say)
	}
}

// members lists the fields and methods of a type.
func (l *apiLister) members(name string, t types.Type, say func(string, ...any)) {
	if s, ok := t.Underlying().(*types.Struct); ok {
		say("type %s struct", name)
		if types.Comparable(t) {
			say("type %s comparable", name)
		}
		for _, field := range fieldNames(s, map[*types.Struct]bool{}) {
			o, path, _ := types.LookupFieldOrMethod(t, true, nil, field)
			if _, ok := o.(*types.Var); !ok {
				continue
			}
			if len(path) > 1 {
				say("type %s promoted field %s %s", name, field, l.text(o.Type()))
				continue
			}
			say("type %s field %s %s", name, field, l.text(o.Type()))
			for tag := range strings.FieldsSeq(s.Tag(path[0])) {
				if strings.HasPrefix(tag, "json:") {
					say("type %s tag %s %s", name, field, tag)
				}
			}
		}
	} else { // adding a method to an interface is a break, so all its methods are on one line
		say("type %s %s", name, l.text(t.Underlying()))
	}
	ofValue := types.NewMethodSet(t)
	for m := range types.NewMethodSet(types.NewPointer(t)).Methods() {
		if o, star := m.Obj(), "*"; o.Exported() {
			if ofValue.Lookup(nil, o.Name()) != nil {
				star = ""
			}
			say("method (%s%s) %s%s", star, name, o.Name(), l.text(m.Type())[len("func"):])
		}
	}
}

// fieldNames lists the exported fields of a struct, and of those that it embeds.
func fieldNames(s *types.Struct, visited map[*types.Struct]bool) (names []string) {
	visited[s] = true
	for f := range s.Fields() {
		if f.Exported() {
			names = append(names, f.Name())
		}
		t := f.Type().Underlying()
		if p, ok := t.(*types.Pointer); ok {
			t = p.Elem().Underlying()
		}
		if inner, ok := t.(*types.Struct); ok && f.Embedded() && !visited[inner] {
			names = append(names, fieldNames(inner, visited)...)
		}
	}
	return names
}

func join(n int, at func(int) string) string {
	all := make([]string, n)
	for i := range all {
		all[i] = at(i)
	}
	return strings.Join(all, ", ")
}

func (l *apiLister) typeParams(list *types.TypeParamList) string {
	if list.Len() == 0 {
		return ""
	}
	return "[" + join(list.Len(), func(i int) string { return l.text(list.At(i).Constraint()) }) + "]"
}

// text writes a type without parameter names and aliases. It queues the hidden types that it finds.
func (l *apiLister) text(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Basic:
		return types.Typ[t.Kind()].Name()
	case *types.Named:
		o, args := t.Obj(), ""
		if o.Pkg() == nil {
			return o.Name()
		}
		if l.public[o] != nil {
			o = l.public[o]
		} else if hidden(o) && !l.seen[o] {
			l.seen[o], l.todo = true, append(l.todo, o)
		}
		if list := t.TypeArgs(); list.Len() > 0 {
			args = "[" + join(list.Len(), func(i int) string { return l.text(list.At(i)) }) + "]"
		}
		return short(o.Pkg()) + "." + o.Name() + args
	case *types.TypeParam:
		return fmt.Sprint("$", t.Index())
	case *types.Pointer:
		return "*" + l.text(t.Elem())
	case *types.Slice:
		return "[]" + l.text(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), l.text(t.Elem()))
	case *types.Map:
		return "map[" + l.text(t.Key()) + "]" + l.text(t.Elem())
	case *types.Chan:
		return []string{"chan ", "chan<- ", "<-chan "}[t.Dir()] + l.text(t.Elem())
	case *types.Struct:
		return "struct{" + join(t.NumFields(), func(i int) string { return t.Field(i).Name() + " " + l.text(t.Field(i).Type()) }) + "}"
	case *types.Tuple:
		return join(t.Len(), func(i int) string { return l.text(t.At(i).Type()) })
	case *types.Signature:
		params := l.text(t.Params())
		if t.Variadic() {
			params += " ..."
		}
		return strings.TrimSuffix("func"+l.typeParams(t.TypeParams())+"("+params+") ("+l.text(t.Results())+")", " ()")
	case *types.Interface:
		if t.IsMethodSet() {
			return "interface{" + join(t.NumMethods(), func(i int) string { return t.Method(i).Name() + l.text(t.Method(i).Type())[len("func"):] }) + "}"
		}
	}
	return types.TypeString(t, short)
}
