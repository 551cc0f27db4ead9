package main

import (
	"strings"
	"testing"
)

const original = `package p

func TestMain(m *testing.M) { m.Run() }

// Plain has a comment.
func TestPlain(t *testing.T) {
	t.Log("one")
	t.Log("two")
}

func TestHelper(t *testing.T)   { outer() }
func TestTable(t *testing.T)    { _ = cases }
func TestServer(t *testing.T)   { newServer().check() }
func TestListener(t *testing.T) { listen(newServer()) }
func TestClient(t *testing.T)   { client{}.check() }

func outer()  { inner(1) }
func inner(n int) { outer() }
func unused() { println(2) }

var cases = []int{3}

type server struct{ port int }
type client struct{}

func newServer() *server  { return nil }
func (*server) check()    { println(4) }
func (*server) ServeHTTP() { println(5) }
func (client) check()     { println(6) }
`

func TestAnEditSelectsTheTestsThatUseIt(t *testing.T) {
	for _, c := range []struct{ name, old, new, want string }{
		{"line of a test", `"one"`, `"three"`, "TestPlain"},
		{"deleted line", "\tt.Log(\"two\")\n", "", "TestPlain"},
		{"doc comment", "has a comment", "has another", ""},
		{"new tests", "var cases", "func TestNew(t *testing.T) {}\nfunc FuzzNew(f *testing.F) {}\nfunc Testify() {}\nvar cases", "FuzzNew TestNew"},
		{"deleted test", "func TestHelper(t *testing.T)   { outer() }", "", ""},
		{"indirect helper", "inner(n int)", "inner(m int)", "TestHelper"},
		{"unused helper", "(2)", "(0)", ""},
		{"variable", "{3}", "{0}", "TestTable"},
		{"type", "port int", "port uint", "TestListener TestServer"},
		{"method", "(4)", "(0)", "TestServer"},
		{"method of an interface", "(5)", "(0)", "TestListener TestServer"},
		{"TestMain", "m.Run()", "os.Exit(m.Run())", "TestClient TestHelper TestListener TestPlain TestServer TestTable"},
	} {
		t.Run(c.name, func(t *testing.T) {
			edited := strings.Replace(original, c.old, c.new, 1)
			if edited == original {
				t.Fatal("the edit changes nothing")
			}
			names, err := changedTests(map[string]string{"a_test.go": original}, map[string]string{"moved_test.go": edited})
			if got := strings.Join(names, " "); err != nil || got != c.want {
				t.Errorf("got %q, %v; want %q", got, err, c.want)
			}
		})
	}
}
