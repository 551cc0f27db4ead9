package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// redisUsers have a redis.Store in their code, and so the wrappers for the 650 methods of
// go-redis's client.
var redisUsers = []string{"persist/redis", "node/config", "node/internal/storage"}

type compiledPackage struct {
	ImportPath, Dir, Export string
	GoFiles                 []string
}

// If a type reaches a generic pointer, such as atomic.Pointer[T] or weak.Pointer[T], the compiler
// generates wrappers for all methods that T embeds. It does so again in every package that uses the
// type, even if the way there is an unexported field or method. That can double the build time.
func TestCompiledPackagesStaySmall(t *testing.T) {
	if testing.Short() {
		t.Skip("it may have to compile the program, as with -race; run go test without -short")
	}
	const base, perSourceByte, redisWrappers = 8 << 20, 70, 12 << 20
	for _, p := range compiledPackages(t) {
		name := strings.TrimPrefix(p.ImportPath, module)
		limit := int64(base)
		for _, file := range p.GoFiles {
			limit += perSourceByte * sizeOf(t, filepath.Join(p.Dir, file))
		}
		if slices.Contains(redisUsers, name) {
			limit += redisWrappers
		}
		if size := sizeOf(t, p.Export); size > limit {
			t.Errorf("%s compiles to %d MB, but its source accounts for at most %d MB. %s", name, size>>20, limit>>20, explainSize(t, p))
		}
	}
}

// compiledPackages returns the packages of this module that the program is made of. The build cache
// has them, since this test is linked with them.
func compiledPackages(t *testing.T) []compiledPackage {
	list := exec.CommandContext(t.Context(), "go", "list", "-deps", "-export", "-json=ImportPath,Dir,Export,GoFiles", module+"cmd/openclaw-edge")
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	var packages []compiledPackage
	for decoder := json.NewDecoder(bytes.NewReader(out)); ; {
		var p compiledPackage
		switch err := decoder.Decode(&p); {
		case errors.Is(err, io.EOF) && len(packages) > 50:
			return packages
		case err != nil:
			t.Fatalf("after %d packages: %v", len(packages), err)
		case strings.HasPrefix(p.ImportPath, module):
			packages = append(packages, p)
		}
	}
}

func sizeOf(t *testing.T, file string) int64 {
	info, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	return info.Size()
}

var wrapperSymbol = regexp.MustCompile(`(?m) T go\.shape\..*?(\w+\.\w+/[\w./-]+)\.\w`)

// explainSize names the package for whose types p has the most generated wrappers.
func explainSize(t *testing.T, p compiledPackage) string {
	symbols, err := exec.CommandContext(t.Context(), "go", "tool", "nm", p.Export).Output()
	if err != nil {
		t.Fatal(err)
	}
	wrappers, worst := map[string]int{}, ""
	for _, match := range wrapperSymbol.FindAllStringSubmatch(string(symbols), -1) {
		wrappers[match[1]]++
		if wrappers[match[1]] > wrappers[worst] {
			worst = match[1]
		}
	}
	return fmt.Sprintf("It has %d or more wrappers for types of %q. Find the field or method that leads there from the types that it imports, "+
		"and make that a function or an interface. To list the symbols: go tool nm %s", wrappers[worst], worst, p.Export)
}
