package main

import (
	"bytes"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/goccy/go-yaml"
	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/openclaw/edge/cmd/openclaw-edge/ctl"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/certs"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

// The documents are tested: play_test.go types their commands, and here is what can be checked without a
// node. What they name must exist.

const manual = "cmd/openclaw-edge/docs/"

// documents are all pages of the repository, by their path from the root.
func documents(t *testing.T) map[string]string {
	t.Helper()
	all := map[string]string{}
	err := filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && name != root && (strings.HasPrefix(d.Name(), ".") && d.Name() != ".github" || d.Name() == "node_modules"):
			return fs.SkipDir
		case d.IsDir() || !strings.HasSuffix(name, ".md"):
			return nil
		}
		text, err := os.ReadFile(name)
		all[filepath.ToSlash(strings.TrimPrefix(name, root+string(filepath.Separator)))] = string(text)
		return err
	})
	if err != nil || len(all) < 5 {
		t.Fatalf("%d documents found: %v", len(all), err)
	}
	return all
}

// blocks are the fenced blocks of a language.
func blocks(text, language string) (all []string) {
	for _, m := range regexp.MustCompile("(?ms)^```"+language+"\n(.*?)^```$").FindAllStringSubmatch(text, -1) {
		all = append(all, m[1])
	}
	return all
}

func withoutBlocks(text string) string {
	return regexp.MustCompile("(?ms)^```.*?^```$").ReplaceAllString(text, "")
}

// anchor is what GitHub makes of a heading.
func anchor(heading string) string {
	heading = regexp.MustCompile(`[^\p{L}\p{N} _-]`).ReplaceAllString(strings.ToLower(heading), "")
	return strings.ReplaceAll(heading, " ", "-")
}

func hasHeading(text, id string) bool {
	headings := regexp.MustCompile(`(?m)^#+ (.*)$`).FindAllStringSubmatch(withoutBlocks(text), -1)
	return slices.ContainsFunc(headings, func(h []string) bool { return anchor(h[1]) == id })
}

// Released files cannot be edited, so a section that moves leaves its anchor behind, next to a link.
func TestLinksOfReleasesStillArrive(t *testing.T) {
	links, err := os.ReadFile("testdata/released-links.txt")
	if err != nil {
		t.Fatal(err)
	}
	all := documents(t)
	for link := range strings.FieldsSeq(string(links)) {
		page, id, _ := strings.Cut(link, "#")
		text, exists := all[manual+page]
		hasAnchor := id == "" || hasHeading(text, id) || strings.Contains(text, `<a id="`+id+`">`)
		if !exists || !hasAnchor {
			t.Errorf("a release links to %s, which is gone", link)
		}
	}
}

// Links lead to a file of the repository, and to a heading of it.
func TestLinksOfTheDocumentsWork(t *testing.T) {
	all := documents(t)
	links := 0
	for name, text := range all {
		for _, m := range regexp.MustCompile(`\]\(([^)\s]+)\)`).FindAllStringSubmatch(withoutBlocks(text), -1) {
			file, heading, _ := strings.Cut(m[1], "#")
			if strings.Contains(file, "://") {
				continue
			}
			links++
			to := name
			if file != "" {
				to = path.Join(path.Dir(name), file)
			}
			if _, err := os.Stat(filepath.Join(root, to)); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			if heading == "" {
				continue
			}
			if !hasHeading(all[to], heading) {
				t.Errorf("%s: %s has no heading #%s", name, to, heading)
			}
		}
	}
	if links < 30 {
		t.Errorf("only %d links found", links)
	}
}

var reference = regexp.MustCompile(`([\w/-]+\.go):((?:\w+\.)?\w+)`)

// Every `file.go:Name` is there, every [`Name`](file.go), and every file that is named by its path from the root.
func TestNamesInTheDocumentsExist(t *testing.T) {
	refs := 0
	for name, text := range documents(t) {
		for _, ref := range reference.FindAllStringSubmatch(text, -1) {
			refs++
			if lines(t, ref[1], ref[2]) == 0 {
				t.Errorf("%s: %s is not there", name, ref[0])
			}
		}
		for _, ref := range regexp.MustCompile("\\[`(\\w+)`\\]\\(([\\w./-]+\\.go)\\)").FindAllStringSubmatch(text, -1) {
			refs++
			if file := path.Join(path.Dir(name), ref[2]); lines(t, file, ref[1]) == 0 {
				t.Errorf("%s: %s has no %s", name, file, ref[1])
			}
		}
		for _, file := range regexp.MustCompile("`((?:node|crdt|gossip|persist|cmd|testnet|alerts)/[\\w./-]+)`").FindAllStringSubmatch(text, -1) {
			if _, err := os.Stat(filepath.Join(root, file[1])); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
	if refs < 40 {
		t.Errorf("only %d references found", refs)
	}
}

// lines is how long a function or method ("Type.Name") of a file is; 0: absent.
func lines(t *testing.T, file, name string) int {
	t.Helper()
	fset := token.NewFileSet()
	parsed, err := parser.ParseFile(fset, filepath.Join(root, file), nil, 0)
	if err != nil {
		t.Error(err)
		return 0
	}
	for _, decl := range parsed.Decls {
		if fn, ok := decl.(*ast.FuncDecl); ok && receiver(fn)+fn.Name.Name == name {
			return fset.Position(fn.End()).Line - fset.Position(fn.Pos()).Line + 1
		}
	}
	return 0
}

// receiver is "Type." of a method, "" of a function.
func receiver(fn *ast.FuncDecl) string {
	if fn.Recv == nil {
		return ""
	}
	at := fn.Recv.List[0].Type
	if star, ok := at.(*ast.StarExpr); ok {
		at = star.X
	}
	if id, ok := at.(*ast.Ident); ok {
		return id.Name + "."
	}
	return "?."
}

// Every --flag and OPENCLAW_VARIABLE is one of our programs', and the command lines of openclaw-edge parse.
func TestFlagsInTheDocumentsExist(t *testing.T) {
	tier.Integration(t)
	known := map[string]bool{"OPENCLAW_ADMIN_TOKEN": true, "OPENCLAW_API_TOKEN": true, "OPENCLAW_READ_TOKEN": true, "OPENCLAW_LONG": true, "OPENCLAW_TIER": true, "OPENCLAW_UPDATE": true, "OPENCLAW_SEED": true, "OPENCLAW_MODEL_SEEDS": true, "OPENCLAW_STRESS_SECONDS": true, "OPENCLAW_MODEL_SHRINK": true, "OPENCLAW_MODEL_WITHOUT": true, "OPENCLAW_BASELINE": true, // named by the file, and by testnet/seeds
		"--cacert": true, "--cert": true, "--key": true, "--noproxy": true, // curl's
		"--config": true, "--listen": true, "--offline": true, // caddy's, systemd-analyze's
		"--system": true, "--home-dir": true, "--shell": true, "--now": true, // useradd's, systemctl's
		"--name": true, "--build-arg": true, "--from-literal": true, // podman's, kubectl's
		"--wait": true, "--set-file": true, "--cascade": true, // helm's, kubectl's
		"--entrypoints": true, "--providers": true, "--no-proxy-headers": true, // traefik's, uvicorn's
		"--depth": true, "--silent": true, "--ignore-scripts": true, // git's, npm's
		"--with": true, "--replace": true, "--environ": true, // xcaddy's, caddy's
		"--alertmanager": true, "--duration": true, "--comment": true, // amtool's
		"--chmod": true, "--chown": true, // rsync's
		"--preload": true, "OPENCLAW_DELIVERIES": true, // gunicorn's, the simulated network's
		"--data-urlencode": true, "--no-install-recommends": true, "--env-file": true} // curl's, apt's, node's
	for _, flag := range describe().Flags {
		known["--"+flag.Name], known[flag.Env] = true, true
	}
	allHelp := new(bytes.Buffer)
	for _, command := range []string{"page", "run"} {
		help, err := exec.CommandContext(t.Context(), process.Command(t, "openclaw-testnet"), command, "--help").Output()
		if err != nil {
			t.Fatal(err)
		}
		allHelp.Write(help)
	}
	for _, c := range append(withSubcommands(overview()), ctl.Program()) {
		c.PrintHelp(allHelp)
	}
	script, err := os.ReadFile("internal/setup/deploy.sh")
	if err != nil {
		t.Fatal(err)
	}
	help, _, _ := strings.Cut(string(script), "\nset ")
	allHelp.WriteString(help)
	for _, flag := range regexp.MustCompile(`--[a-z][a-z-]*|OPENCLAW_[A-Z_]+`).FindAllString(allHelp.String(), -1) {
		known[flag] = true
	}
	found := 0
	for name, text := range documents(t) {
		for _, m := range regexp.MustCompile(`(?:^|[\s`+"`"+`])(--[a-z][a-z-]*|OPENCLAW_[A-Z_]+)`).FindAllStringSubmatch(text, -1) {
			found++
			if !known[m[1]] {
				t.Errorf("%s: %s is no flag", name, m[1])
			}
		}
		for _, block := range blocks(text, "sh") {
			for line := range strings.Lines(strings.ReplaceAll(block, "\\\n", " ")) {
				line, _, _ = strings.Cut(line, " #")
				line, _, _ = strings.Cut(line, " >")
				words := strings.Fields(line)
				if len(words) == 0 || words[0] != "openclaw-edge" || len(words) > 1 && (ctl.Knows(words[1]) || slices.Contains([]string{"exporter", "schema", "--help"}, words[1])) {
					continue
				}
				if _, err := describe().Parse(words[1:]); err != nil {
					t.Errorf("%s: %s: %v", name, line, err)
				}
			}
		}
	}
	if found < 40 {
		t.Errorf("only %d flags found", found)
	}
}

// The configs are good, without a warning. A section that is shown by itself is added to a minimal config.
func TestConfigsInTheDocumentsAreGood(t *testing.T) {
	t.Setenv("CF_API_TOKEN", "token")
	t.Setenv("REDIS_PASSWORD", "password")
	t.Setenv("EDGE_WEBHOOK_SECRET", "whsec_"+process.GossipKey)
	t.Setenv("GOSSIP_KEY", process.GossipKey)
	validate := schemaValidator(t)
	const minimal = "limits: [{name: per-ip, key: ip, capacity: 100, refill_rate: 10}]\n"
	others := regexp.MustCompile(`^# (prometheus\.yml|envoy\.yaml.*|traefik-dynamic\.yaml|values[\w-]*\.yaml)\n`) // tested by alerts, deploy and testnet/chart
	found := 0
	for name, text := range documents(t) {
		for _, text := range blocks(text, "yaml") {
			if others.MatchString(text) {
				continue
			}
			found++
			if !regexp.MustCompile(`(?m)^limits:`).MatchString(text) {
				text = minimal + text
			}
			dir := t.TempDir()
			cert, key := certs.New(t, "edge").Issue(1, time.Hour) // what tls names
			files := map[string]string{
				"edge.pem": cert, "edge.key": key, "gossip.key": process.GossipKey, "edge.yaml": text, "crawlers.txt": "198.51.100.0/24",
				"redis-ca.pem": cert, "redis-client.pem": cert, "redis-client.key": key, "redis.password": "password",
			}
			for file, text := range files {
				if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			_, warnings, err := config.Read(filepath.Join(dir, "edge.yaml"))
			if err != nil || len(warnings) > 0 {
				t.Errorf("%s: %v %v", name, err, warnings)
			}
			if err := validate(text); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			if validate(strings.Replace(text, "capacity:", "capacty:", 1)) == nil {
				t.Errorf("%s: the schema accepts a misspelled key", name)
			}
		}
	}
	if found < 5 {
		t.Errorf("only %d configs found", found)
	}
}

// schemaValidator returns a function that validates a config against the JSON Schema.
func schemaValidator(t *testing.T) func(text string) error {
	doc, err := jsonschema.UnmarshalJSON(bytes.NewReader(config.JSONSchema()))
	compiler := jsonschema.NewCompiler()
	if err := errors.Join(err, compiler.AddResource("edge.schema.json", doc)); err != nil {
		t.Fatal(err)
	}
	schema := compiler.MustCompile("edge.schema.json")
	bareAddress := regexp.MustCompile(`(\[|, )([\w.-]+:\d+)`) // a string in YAML, which this parser takes for a mapping
	return func(text string) error {
		var value any
		if err := yaml.Unmarshal([]byte(bareAddress.ReplaceAllString(text, `$1"$2"`)), &value); err != nil {
			return err
		}
		return schema.Validate(value)
	}
}

// Every metric that a page names is in the generated reference. alerts/ checks the runbook.
func TestMetricsInTheDocumentsExist(t *testing.T) {
	all := documents(t)
	metric := regexp.MustCompile(`[^$\w/](openclaw_\w+?)(?:_bucket|_sum|_count)?\b`)                                          // $openclaw_… is a variable of nginx
	known := map[string]bool{"openclaw_exporter": true, "openclaw_edge": true, "openclaw_allow": true, "openclaw_deny": true} // a program, and names in proxy configs
	known["openclaw_limit"], known["openclaw_user_limit"] = true, true                                                        // directives of the Caddy module
	known["openclaw_cost"] = true
	for _, m := range metric.FindAllStringSubmatch(all[manual+"reference/metrics.md"], -1) {
		known[m[1]] = true
	}
	for name, text := range all {
		if name == manual+"changelog.md" { // it names metrics that are gone
			continue
		}
		for _, m := range metric.FindAllStringSubmatch(text, -1) {
			if !known[m[1]] && !strings.HasSuffix(m[1], "_") && !strings.HasPrefix(name, "alerts/") {
				t.Errorf("%s: %s is not a metric", name, m[1])
			}
		}
	}
}

// A piece of Go is a piece of the example, which is run.
func TestTheGoInTheDocumentsIsTheExamples(t *testing.T) {
	var examples string
	for _, file := range []string{"node/client/example_test.go", "node/client/testdata/recipes/main.go", "node/client/testdata/recipes/recipes_test.go",
		"node/example_test.go", "testnet/recipes/apps_test.go", "cmd/openclaw-edge/redis_examples_test.go"} {
		text, err := os.ReadFile(filepath.Join(root, file))
		if err != nil {
			t.Fatal(err)
		}
		examples += string(text)
	}
	squeezed := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	found := 0
	for name, text := range documents(t) {
		for _, text := range blocks(text, "go") {
			found++
			if !strings.Contains(squeezed(examples), squeezed(text)) {
				t.Errorf("%s: no example holds\n%s", name, text)
			}
		}
	}
	if found == 0 {
		t.Error("no Go")
	}
}

// What contributors are told to run is there: tests, benchmarks, fuzz targets and folders.
func TestWhatTheDocumentsTellToRunExists(t *testing.T) {
	commands := strings.Join(blocks(documents(t)[".github/CONTRIBUTING.md"], "sh"), "")
	declared := map[string]bool{}
	for _, file := range sources(t) {
		for _, decl := range file.Decls {
			if fn, ok := decl.(*ast.FuncDecl); ok {
				declared[fn.Name.Name] = true
			}
		}
	}
	named := regexp.MustCompile(`\b(?:Test|Fuzz|Benchmark)\w+`).FindAllString(commands, -1)
	if len(named) < 5 {
		t.Errorf("only %d tests found", len(named))
	}
	for _, name := range named {
		if !declared[name] {
			t.Errorf("%s is not there", name)
		}
	}
	for _, m := range regexp.MustCompile(`\./([\w/-]+)|cd ([\w/-]+)`).FindAllStringSubmatch(commands, -1) {
		if _, err := os.Stat(filepath.Join(root, m[1]+m[2])); err != nil {
			t.Error(err)
		}
	}
}

func TestTheDocumentsBeginWithHowToRunAndTest(t *testing.T) {
	firstScreen := strings.SplitAfter(documents(t)["README.md"], "\n")[:24]
	commands := strings.Join(blocks(strings.Join(firstScreen, ""), "sh"), "")
	for _, command := range []string{"go run ./cmd/openclaw-edge ", "go test ./... "} {
		if !strings.Contains(commands, command) {
			t.Errorf("the first screen of the README lacks %q", command)
		}
	}
}

// TestCommandsOfTheDocumentsWork runs the READMEs' copies of the example's files.
func TestTheDocumentsShowTheShippedExample(t *testing.T) {
	all := documents(t)
	readme := all["README.md"] + all["cmd/openclaw-edge/deploy/example/README.md"]
	for language, file := range map[string]string{"yaml": "edge.yaml", "js": "app.mjs"} {
		shipped, err := os.ReadFile(filepath.Join("deploy/example", file))
		if err != nil {
			t.Fatal(err)
		}
		if _, shown, _ := strings.Cut(blocks(readme, language)[0], "\n"); shown != string(shipped) {
			t.Errorf("the README shows\n%s\nbut %s has\n%s", shown, file, shipped)
		}
	}
}
