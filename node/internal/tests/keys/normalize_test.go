package keys

import (
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/request/key"
)

// These functions call package key directly. A place is a part of a limit's key setting.

func normalized(place, value string) (string, error) {
	part := key.ParsePart(place)
	value, err := part.Normalize(value, nil)
	if err != nil {
		return "", api.Refuse("%v", err)
	}
	return value, nil
}

func rewritten(places []string, text string) string {
	if len(places) == 0 {
		return text
	}
	return key.Rewrite(key.Parse(places), text)
}

func fromStored(places []string, text string) string { return key.FromStored(key.Parse(places), text) }

func isVerbatim(places []string) bool { return len(places) == 0 || key.IsVerbatim(key.Parse(places)) }
