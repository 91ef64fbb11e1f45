package console

import (
	"strings"
)

// normalize normalizes input that is usual on other terminals: Caps Lock, `?` for help (alone or after a command), and
// a leading `bumpless`, as in messages and manuals. Lowercasing is safe because no name in a site has capital letters.
func normalize(words []string) []string {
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
		return append([]string{"help"}, words[:min(last, 2)]...)
	}
	return words
}
