package sheet

import (
	"regexp"
	"strings"
)

// descriptive matches the names of columns that only tell people what a row is about.
var descriptive = regexp.MustCompile(`(?i)^(notes?|comments?|remarks?|description|reason|id|e-?mail|contact|company|((company|customer)[ _])?name|(created|updated)([ _]at)?)$`)

// UnknownColumn is the advice for a column that an import neither knows nor may ignore.
const UnknownColumn = "delete it, or put # before its name to import the file without it"

// IsComment reports whether an import may ignore a column that it does not know. Any other column
// could be meant to restrict its row, as an expiry does, so that ignoring it would apply too much.
func IsComment(column string) bool {
	return strings.HasPrefix(column, "#") || descriptive.MatchString(column)
}
