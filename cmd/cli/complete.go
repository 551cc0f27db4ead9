package cli

import "strings"

// Complete returns the shell completions for the last of words, as pairs of a candidate and its
// help text. For a flag or argument with a complete tag, it gets the candidates by calling the
// function names with the tag's value. An empty result means that the word is a file name or free text.
func (c *Command) Complete(words []string, names func(at *Command, what string) []string) (all [][2]string) {
	if len(words) == 0 {
		words = []string{""}
	}
	if len(words) > 1 && words[0] == "help" {
		words = words[1:]
	}
	l, last := line{at: c}, words[len(words)-1]
	for _, word := range words[:len(words)-1] {
		_ = l.read(word) // errors are reported when the command is run
	}
	for _, candidate := range l.candidates(last, names) {
		if strings.HasPrefix(candidate[0], last) {
			all = append(all, candidate)
		}
	}
	return all
}

func (l *line) candidates(word string, names func(*Command, string) []string) (all [][2]string) {
	value := l.flag
	if value == nil && strings.HasPrefix(word, "-") {
		for _, f := range l.at.allFlags() {
			all = append(all, [2]string{"--" + f.Name, f.Help})
		}
		return all
	}
	if value == nil {
		value = l.nextArg()
	}
	if value == nil {
		for _, c := range l.at.Commands {
			all = append(all, [2]string{c.Name, c.Help})
		}
		return all
	}
	words := value.Enum
	if value.Complete != "" {
		_ = l.at.fill() // the names callback may need flags such as --addr, which can also come from the environment or a default
		words = names(l.at, value.Complete)
	}
	for _, w := range words {
		all = append(all, [2]string{w, ""})
	}
	return all
}
