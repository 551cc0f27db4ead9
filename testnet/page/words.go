package page

import (
	"fmt"
	"strings"

	"golang.org/x/text/language"
	"golang.org/x/text/message"
)

// english formats numbers with separators, as the scripts of the page do.
var english = message.NewPrinter(language.English)

// plural returns a count with its noun.
func plural(count int, noun string) string {
	if count != 1 {
		noun += "s"
	}
	return english.Sprintf("%d %s", count, noun)
}

// abridge is enumerate for a list that may be long.
func abridge(names []string) string {
	const most = 4
	if len(names) > most+1 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return enumerate(names)
}

// enumerate joins names as people do.
func enumerate(names []string) string {
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:len(names)-1], ", ") + " and " + names[len(names)-1]
}
