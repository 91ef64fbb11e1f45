package commands

import (
	"bytes"
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
)

// completeTimeout limits the daemon request of a tab completion, because the user is waiting.
const completeTimeout = 2 * time.Second

// Complete returns a completion function that offers names from the daemon's status. completers has one function for
// each positional argument, or nil.
func (v *Runner) Complete(completers ...func(api.Status) []string) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) >= len(completers) || completers[len(args)] == nil {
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
		ctx, cancel := context.WithTimeout(ctx, completeTimeout)
		defer cancel()
		s, err := api.GetStatus.Call(ctx, b, api.Nothing{})
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return completers[len(args)](s), cobra.ShellCompDirectiveNoFileComp
	}
}

// Completions returns the commands, flags and names that complete the last of words at the serial console.
func Completions(ctx context.Context, backend api.Conn, words []string) (list []string) {
	var out bytes.Buffer
	Run(ctx, backend, &out, append([]string{"__completeNoDesc"}, words...))
	for found := range strings.Lines(out.String()) {
		found = strings.TrimSpace(found)
		if strings.HasPrefix(found, ":") { // cobra's directive line ends the list
			break
		}
		if strings.HasPrefix(found, words[len(words)-1]) {
			list = append(list, found)
		}
	}
	return list
}
