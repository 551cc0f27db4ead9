package config

import (
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"github.com/openclaw/edge/node/api"
)

// synonyms lists what other rate limiters call the settings of a limit, in lower case and without
// separators.
var synonyms = map[string][]string{
	"capacity": {
		"burst", "burstsize", "maxburst", "bucketcapacity", "bucketsize", "size",
		"limit", "max", "maxtokens", "maxrequests", "tokens", "requests", "quota",
	},
	"refill_rate": {"rate", "ratelimit", "refill", "fillrate", "tokenrate", "average", "rps", "qps", "requestspersecond", "tokenspersecond"},
	"window":      {"period", "interval", "duration", "per", "unit"},
	"in_flight":   {"concurrency", "concurrent"},
	"lockout":     {"ban", "bantime", "blockduration"},
	"shadow":      {"dryrun", "shadowmode"},
	"exempt":      {"allowlist", "whitelist", "ignoreip"},
}

// fieldHint returns a remark on what an unknown field probably stands for, or "". The mapping at
// path accepts the fields in known, and has those in given.
func fieldHint(field string, known []string, given []*ast.MappingValueNode, path string) string {
	meant := limitSetting(field)
	if meant == "refill_rate" && slices.ContainsFunc(given, excludesRefillRate) {
		meant = "capacity"
	}
	if slices.Contains(known, meant) {
		return " (did you mean " + meant + "?)"
	}
	if near := api.Nearest(field, known); near != "" {
		return " (did you mean " + near + "?)"
	}
	if meant != "" && path == "" {
		return " (did you mean " + meant + ", in an entry of limits?)"
	}
	return ""
}

func excludesRefillRate(pair *ast.MappingValueNode) bool {
	field := pair.Key.GetToken().Value
	return field == "window" || field == "in_flight"
}

// limitSetting returns the setting of a limit that a field is a name for, or "".
func limitSetting(field string) string {
	word := strings.NewReplacer("_", "", "-", "").Replace(strings.ToLower(field))
	for setting, words := range synonyms {
		if field == setting || slices.Contains(words, word) {
			return setting
		}
	}
	return ""
}
