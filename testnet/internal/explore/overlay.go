package main

import (
	"context"
	"embed"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
)

// additions has a new file for each of extendedPackages. The runtime's explains the design.
//
//go:embed overlay/*.go.txt
var additions embed.FS

var extendedPackages = []string{"runtime", "internal/abi", "os", "crypto/internal/sysrand"}

// fastMaps hashes keys without calling Hasher, in several places.
const fastMaps = "internal/runtime/maps/runtime_fast64.go"

// A replacement changes a file below GOROOT/src, in which old must occur exactly once, except in fastMaps.
// In new, $0 stands for old.
type replacement struct{ file, old, new string }

var replacements = []replacement{
	// Random numbers. The seed at startup is fixed, because it keys the hashes of all maps.
	{"runtime/rand.go", "globalRand.state.Init(*seed)", "clear(seed[:]); $0"},
	{"runtime/rand.go", "func rand() uint64 {", "$0 return replayRand(getg());"},
	{"runtime/rand.go", "mp.cheaprand = uint32(rand())", "mp.cheaprand = uint32(seed[0])"}, // threads start at any time
	{"runtime/rand.go", "mp.cheaprand64 = rand()", "mp.cheaprand64 = seed[1]"},
	{"runtime/runtime2.go", "\tvalgrindStackID uintptr", "$0; replayState uint64"},
	{"runtime/proc.go", "\nfunc main() {", "$0 replaySeed();"},
	{"runtime/proc.go", "newg.bubble = callergp.bubble", "$0; newg.replayState = replayRand(callergp)"},
	{"runtime/select.go", "cheaprandn(uint32(norder + 1))", "randn(uint32(norder + 1))"},
	{"runtime/time.go", "t.rand = cheaprand()", "t.rand = rand32()"},
	{"crypto/internal/sysrand/rand.go", "err := read(b);", "err := replayRead(b);"},
	{"os/tempfile.go", "uint64(uint32(runtime_rand()))", "replayName()"},

	// The order of maps whose keys contain pointers, such as the children of a context.
	{"runtime/alg.go", "h uintptr) uintptr {\n\tif t.TFlag&abi.TFlagRegularMemory != 0",
		"h uintptr) uintptr { if replayIsPointer(t) { return replayPointerHash(p, h) }\n" +
			"if t.TFlag&abi.TFlagRegularMemory != 0 && !t.Pointers()"},
	{"internal/abi/map.go", "\tHasher ", "\tReplayHasher "},
	{fastMaps, "if memHashAESImplemented && UseAeshash {", "if k := key; typ.Key.Pointers() { hash = typ.Hasher(abi.NoEscape(unsafe.Pointer(&k)), m.seed) } else $0"},
	{"reflect/map.go", "mt.Hasher = ", "mt.ReplayHasher = "},

	// A select sorts its channels, and starts their timers in that order. Sort by age, not address.
	{"runtime/chan.go", "\tlock mutex\n}", "\tlock mutex; replayID uintptr\n}"},
	{"runtime/chan.go", "c.elemsize = uint16(elem.Size_)", "$0; c.replayID = replayChannels.Add(1)"},
	{"runtime/select.go", "sortkey() uintptr {", "$0 return c.replayID;"},

	// Turns.
	{"runtime/synctest.go", "\tgp.bubble = bubble\n\tdefer func() {", "replayEnter(gp); $0 replayLeave(gp);"},
	{"runtime/proc.go", "func runqput(pp *p, gp *g, next bool) {", "$0 if replayHold(gp) { return };"},
	{"runtime/proc.go", "func schedule() {", "$0 replaySchedule();"},
	{"runtime/proc.go", "func gosched_m(gp *g) {", "$0 replayYield(gp);"},
	{"runtime/coro.go", "setGNoWB(&mp.curg, gnext)", "$0; replaySwitch(gp, gnext)"},

	// Real time must not decide when a mutex starves, when pools are emptied, or how often
	// runtime.GC yields.
	{"runtime/sema.go", "func internal_sync_nanotime() int64 {", "$0 if b := getg().bubble; b != nil { return b.now };"},
	{"runtime/mgc.go", "if poolcleanup != nil {", "if poolcleanup != nil && work.userForced {"},
	{"runtime/mgc.go", "\nfunc GC() {", "$0 gp := getg(); b := gp.bubble; gp.bubble = nil; defer func() { gp.bubble = b }();"},
}

// writeOverlay writes changed copies of the sources of the Go release that the module uses to the
// directory scratch, and returns the file for go build -overlay. It fails if they do not compile.
func writeOverlay(ctx context.Context, module, scratch string) (string, error) {
	root, err := runGo(ctx, module, "env", "GOROOT")
	if err != nil {
		return "", err
	}
	sources := filepath.Join(strings.TrimSpace(root), "src")
	files, err := overlayFiles(sources)
	if err != nil {
		return "", err
	}
	copies := map[string]string{}
	for name, text := range files {
		changed := filepath.Join(scratch, strings.ReplaceAll(name, "/", "-"))
		if err := os.WriteFile(changed, []byte(text), 0o644); err != nil {
			return "", err
		}
		copies[filepath.Join(sources, name)] = changed
	}
	index, err := json.Marshal(map[string]any{"Replace": copies})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(scratch, "overlay.json")
	if err := os.WriteFile(overlay, index, 0o644); err != nil {
		return "", err
	}
	// These two import all that is changed.
	if _, err := runGo(ctx, module, "build", "-overlay", overlay, "crypto/rand", "testing/synctest"); err != nil {
		return "", err
	}
	return overlay, nil
}

// overlayFiles returns the text of the new and the changed files, by their names below sources.
func overlayFiles(sources string) (map[string]string, error) {
	files := map[string]string{}
	for _, pkg := range extendedPackages {
		text, err := additions.ReadFile("overlay/" + path.Base(pkg) + ".go.txt")
		if err != nil {
			return nil, err
		}
		files[pkg+"/replay.go"] = string(text)
	}
	for _, r := range replacements {
		if files[r.file] == "" {
			text, err := os.ReadFile(filepath.Join(sources, r.file))
			if err != nil {
				return nil, err
			}
			files[r.file] = string(text)
		}
		if count := strings.Count(files[r.file], r.old); count == 0 || count > 1 && r.file != fastMaps {
			return nil, fmt.Errorf("%s has %q %d times instead of once", r.file, r.old, count)
		}
		files[r.file] = strings.ReplaceAll(files[r.file], r.old, strings.ReplaceAll(r.new, "$0", r.old))
	}
	return files, nil
}

// runGo returns the standard output of the go command.
func runGo(ctx context.Context, dir string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = dir
	cmd.Stderr = &stderr
	output, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w\n%s", args[0], err, &stderr)
	}
	return string(output), nil
}
