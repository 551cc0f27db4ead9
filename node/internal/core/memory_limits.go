package core

import (
	"strconv"
	"strings"

	"github.com/openclaw/edge/node/internal/diagnostics/findings"
	"github.com/openclaw/edge/node/internal/support/memory"
)

// A node tells its peers its memory in MiB, as one of these words in gossip's metadata. Unknown
// words are skipped.
const (
	maxMemoryWord  = "max-memory="  // --max-memory, or the hard limit if that is lower
	hardMemoryWord = "hard-memory=" // the hard limit of a node without --max-memory
)

func (n *Node) memoryMetadata() string {
	if bytes := n.memory.Max(); bytes > 0 {
		return maxMemoryWord + strconv.FormatInt(bytes>>20, 10)
	}
	_, hard := memory.HardLimits()
	return hardMemoryWord + strconv.FormatInt(hard>>20, 10)
}

func parseMemoryMetadata(metadata string) findings.Memory {
	for word := range strings.FieldsSeq(metadata) {
		size, hasMax := strings.CutPrefix(word, maxMemoryWord)
		if !hasMax && !strings.HasPrefix(word, hardMemoryWord) {
			continue
		}
		// A node that knows no limit reports a number that is out of range.
		if mib, err := strconv.ParseUint(strings.TrimPrefix(size, hardMemoryWord), 10, 32); err == nil {
			return findings.Memory{MiB: int64(mib), HasMax: hasMax}
		}
	}
	return findings.Memory{}
}
