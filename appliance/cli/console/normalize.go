package console

import (
	"strings"
)

// asMeant takes what people bring from other terminals: Caps Lock, `?` for help, alone or
// behind a command, and `bumpless` before it, as messages and pages write it. No name of a
// site has capital letters.
func asMeant(words []string) []string {
	line := strings.Join(words, " ")
	if line == strings.ToUpper(line) {
		for i, w := range words {
			words[i] = strings.ToLower(w)
		}
	}
	words[0] = strings.ToLower(words[0])
	if words[0] == "bumpless" && len(words) > 1 {
		words = words[1:]
	}
	if last := len(words) - 1; words[last] == "?" {
		return append([]string{"help"}, words[:min(last, 1)]...)
	}
	return words
}
