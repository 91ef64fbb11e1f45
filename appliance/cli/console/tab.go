package console

import (
	"context"
	"strings"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
)

// complete handles Tab. It extends the last word as far as it is unambiguous, or lists the choices. If there is no
// completion it inserts a space, so that tab-separated text can be pasted.
func (s *session) complete(ctx context.Context) {
	last, list := s.commandSet.completions(ctx, string(s.edit.line))
	more := " "
	if len(list) > 0 {
		more = strings.TrimPrefix(commonPrefix(list), last)
	}
	switch {
	case len(list) > 1 && more == "":
		s.printf("\n%s", strings.Join(list, "  "))
		s.redraw()
		return
	case len(list) == 1:
		more += " "
	}
	for _, b := range []byte(more) {
		s.echoed = append(s.echoed, s.edit.add(b)...)
	}
}

// completions returns the last word of line, and the commands, flags and names that complete it.
func completions(ctx context.Context, backend api.Conn, line string) (last string, list []string) {
	words, err := split(line)
	if err != nil {
		return "", nil
	}
	if line == "" || strings.HasSuffix(line, " ") {
		words = append(words, "")
	}
	last = words[len(words)-1]
	return last, commands.Completions(ctx, backend, words)
}

// commonPrefix returns the longest common prefix of list.
func commonPrefix(list []string) string {
	prefix := list[0]
	for _, s := range list {
		for !strings.HasPrefix(s, prefix) {
			prefix = prefix[:len(prefix)-1]
		}
	}
	return prefix
}
