// These tests run the files of this directory in the programs that they are written for.
package deploy_test

import (
	"regexp"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
)

const (
	root     = "../../.."
	patience = 30 * time.Second
)

func TestMain(m *testing.M) {
	defer process.Cleanup()
	m.Run()
}

// blocks returns the fenced code blocks of one language in a Markdown page.
func blocks(page, language string) (all []string) {
	for _, m := range regexp.MustCompile("(?ms)^```"+language+"\n(.*?)^```$").FindAllStringSubmatch(page, -1) {
		all = append(all, m[1])
	}
	return all
}
