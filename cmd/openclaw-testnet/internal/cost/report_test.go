package cost

import (
	"fmt"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/openclaw/edge/testnet/chromium"
)

// Each side of a partition can spend a whole quota, so the plan's excess is 100 times the default's.
func TestTheReportLeadsWithTheLargestExcess(t *testing.T) {
	b := chromium.Open(t)
	cfg := configOf(t, "{name: monthly, capacity: 1000, window: month}",
		"{name: burst, capacity: 20, refill_rate: 10}\nplans: {enterprise-yearly: {monthly: 100000, burst: {capacity: 2000, refill_rate: 10}}}")
	report := mustMeasure(t, cfg, only(partition))
	path, err := report.Write(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	b.Do(chromedp.EmulateViewport(320, 640), chromedp.Navigate("file://"+path))
	for _, s := range report.Sections {
		if s.target.plan.name == "" {
			continue
		}
		excess := s.row(partition).Excess
		if excess < 1000 {
			t.Fatalf("%s has an excess of only %d", s.Name, excess)
		}
		want := fmt.Sprintf("up to %d,%03d tokens too many", excess/1000, excess%1000)
		b.Until("the verdict says "+want, fmt.Sprintf(`[...document.querySelectorAll(".worst")].some((e) => e.innerText.startsWith(%q) && e.innerText.includes(%q))`, s.target.name, want))
	}
	b.Until("all details are open", `[...document.querySelectorAll("details")].every((e) => e.open = true)`)
	b.Until("it fits a phone", `document.documentElement.scrollWidth <= 320`)
	b.Until("no chart or figure is squeezed", `[...document.querySelectorAll("svg, td")].every((e) => e.getBoundingClientRect().width > 240)`)
}
