package production_test

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/openclaw/edge/testnet/internal/production"
)

// guideStep matches a paragraph, the commands below it, and their output if the guide shows it. It
// also matches the title of a page, which the guide quotes.
var guideStep = regexp.MustCompile("([^\n]*)\n\n```sh\n((?s:.*?))```\n(?:```text\n((?s:.*?))```\n)?|\n> (.*)")

// followGuide runs every command of operations/deploy.md after the installation of the packages, and
// compares its output. A step is repeated only if its paragraph announces a delay, with "Within".
func (f *fleet) followGuide() {
	const page = "operations/deploy.md"
	_, guide, _ := strings.Cut(manual(f.t, page), "\n## Set up a production cluster\n")
	steps := guideStep.FindAllStringSubmatch(guide, -1)
	if len(steps) == 0 || len(steps) != strings.Count(guide, "```sh")+strings.Count(guide, "\n> ") {
		f.t.Fatalf("found only %d steps", len(steps))
	}

	write(f.t, filepath.Join(f.Dir, "limits.yaml"), block(f.t, page, "yaml"))
	prelude := "EDIT='/^ratings:/r limits.yaml\n/^version:/,/^ratings:/d'\n"
	for _, step := range steps {
		paragraph, shown, title := step[1], step[3], step[4]
		commands := strings.ReplaceAll(step[2], slackExample, production.SlackURL)
		try := func() error { return f.tryStep(prelude+commands, shown) }
		switch {
		case title != "":
			f.awaitPage(title)
		case strings.Contains(paragraph, "Within "):
			f.Eventually(try)
		default:
			must(f.t, try())
		}
		if strings.HasPrefix(commands, ". ") { // the reader's shell keeps these definitions
			prelude += commands
		}
	}
}

func (f *fleet) awaitPage(title string) {
	paged := regexp.MustCompile(`your-pagerduty-key.*"summary":"[^"]*` + regexp.QuoteMeta(title))
	f.Eventually(func() error {
		if !paged.MatchString(f.Pages()) {
			return fmt.Errorf("no page says %q: %s", title, f.Pages())
		}
		return nil
	})
}

// tryStep runs commands, which must print what is shown, where "..." is any text. They must print no
// warning that is not shown.
func (f *fleet) tryStep(commands, shown string) error {
	output, err := f.Try(commands)
	if err != nil {
		return err
	}
	pattern := strings.ReplaceAll(regexp.QuoteMeta(shown), `\.\.\.`, ".*")
	differs := shown != "" && !regexp.MustCompile(`(?s)\A`+pattern+`\z`).MatchString(output)
	if differs || strings.Count(output, "warning") != strings.Count(shown, "warning") {
		return fmt.Errorf("%s\nprints\n%s\nbut the guide shows\n%s", commands, output, shown)
	}
	return nil
}
