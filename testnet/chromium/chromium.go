// Package chromium looks at a page as a person does: with a real Chromium, by mouse or keyboard.
package chromium

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/openclaw/edge/testnet/tier"
)

// patience is for what takes no time but the browser's: other tests may keep the machine busy.
const patience = 2 * time.Minute

// Person is a browser, and what it complained about.
type Person struct {
	Context context.Context // of the browser's tab
	t       testing.TB

	mu      sync.Mutex // guards console
	console []string
}

// Open starts a browser that ends with the test. It skips the test where there is none.
func Open(t testing.TB) *Person {
	t.Helper()
	path := tier.Tool(t, "chromium", "chromium-browser", "google-chrome")
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.DisableGPU,
		chromedp.UserDataDir(t.TempDir()), chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true))
	ctx, stop := chromedp.NewExecAllocator(context.Background(), options...)
	t.Cleanup(stop)
	ctx, leave := chromedp.NewContext(ctx)
	t.Cleanup(leave)
	b := &Person{t: t, Context: ctx}
	if err := chromedp.Do(ctx); err != nil { // starts the browser, which lives as long as this context
		t.Fatal(err)
	}
	listening := make(chan struct{})
	t.Cleanup(func() { leave(); <-listening })
	go func() {
		defer close(listening)
		for m, err := range chromedp.Console(ctx) {
			if err != nil {
				return
			}
			b.mu.Lock()
			b.console = append(b.console, fmt.Sprintf("%s: %s (%s:%d)", m.Type, m.Text, m.URL, m.Line))
			b.mu.Unlock()
		}
	}()
	return b
}

// Do does what a person does.
func (b *Person) Do(actions ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.Context, patience)
	defer cancel()
	if err := chromedp.Do(ctx, actions...); err != nil {
		b.t.Fatal(err)
	}
}

// Dark makes the browser prefer dark pages.
func (b *Person) Dark() {
	b.t.Helper()
	dark := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: "dark"}}}
	if _, err := chromedp.Call(b.Context, emulation.SetEmulatedMedia, dark); err != nil {
		b.t.Fatal(err)
	}
}

// Until waits until an expression is true.
func (b *Person) Until(what, expression string) {
	b.t.Helper()
	for end := time.Now().Add(patience); ; time.Sleep(25 * time.Millisecond) {
		is, err := chromedp.Run(b.Context, chromedp.Evaluate[bool](expression))
		if err == nil && is {
			return
		}
		if time.Now().After(end) {
			seen, _ := chromedp.Run(b.Context, chromedp.Evaluate[string](`document.body.innerText`))
			b.t.Fatalf("not so within %v: %s (%s; %v); the page says:\n%s", patience, what, expression, err, seen)
		}
	}
}

// Quiet fails the test if the console has anything, except lines with one of these words.
func (b *Person) Quiet(except ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, line := range b.console {
		if !slices.ContainsFunc(except, func(word string) bool { return strings.Contains(line, word) }) {
			b.t.Errorf("the console has: %s", line)
		}
	}
}

// Says is true while an element has a text.
func Says(selector, text string) string {
	return fmt.Sprintf(`document.querySelector(%q).textContent.includes(%q)`, selector, text)
}
