package commands

import (
	"bytes"
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
)

// completeWait bounds completion: a shell, and a person, waits for it.
const completeWait = 2 * time.Second

// Complete offers names that the daemon knows, for each argument in turn.
func (v *Verbs) Complete(each ...func(api.Status) []string) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) >= len(each) {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		b, err := v.Open()
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx := c.Context()
		if ctx == nil {
			ctx = context.Background()
		}
		ctx, cancel := context.WithTimeout(ctx, completeWait)
		defer cancel()
		s, err := api.GetStatus.Call(ctx, b, api.Nothing{})
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return each[len(args)](s), cobra.ShellCompDirectiveNoFileComp
	}
}

// Completions of the last word of a line that is being typed at the serial console:
// commands, flags and the names that the daemon knows.
func Completions(ctx context.Context, backend api.Conn, words []string) (list []string) {
	var out bytes.Buffer
	Run(ctx, backend, &out, append([]string{"__completeNoDesc"}, words...))
	for found := range strings.Lines(out.String()) {
		found = strings.TrimSpace(found)
		if strings.HasPrefix(found, ":") { // cobra's directive: the end
			break
		}
		if strings.HasPrefix(found, words[len(words)-1]) {
			list = append(list, found)
		}
	}
	return list
}
