package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/support"
	"bumpless/ha/plan"
)

func (p Program) supportCommand(v *localCommands, t *target) *cobra.Command {
	return &cobra.Command{
		Use:   "support-bundle [FILE]",
		Short: "save the logs, configuration and state of all hosts in one ZIP file, without secrets",
		Args:  commands.AtMost("FILE"),
		Long: fmt.Sprintf("It needs no quorum. A host that does not answer is noted in the file's README.txt.\n"+
			"Each host adds at most %d MiB before compression. The default FILE is bumpless-support-TIME.zip.",
			support.MaxHostBytes>>20),
		RunE: func(c *cobra.Command, args []string) error {
			path := "bumpless-support-" + time.Now().Format("20060102-150405") + ".zip"
			if len(args) == 1 {
				path = args[0]
			}
			b, err := p.bundleOf(c.Context(), v, t)
			if err != nil {
				return err
			}
			problems, size, err := saveBundle(c.Context(), b, path)
			if err != nil {
				return err
			}
			saved := map[string]any{"file": path, "bytes": size, "problems": problems}
			return v.Answer("bundle", saved, func() {
				for _, problem := range problems {
					v.Screen.Printf("note: %s\n", problem)
				}
				v.Screen.Printf("saved %s (%d KiB); it has no secrets, but names users and addresses\n", path,
					(size+1023)>>10)
			})
		},
	}
}

// bundleOf finds the hosts, and the ways to reach each: through the selected daemon, directly, or without a daemon.
func (p Program) bundleOf(ctx context.Context, v *localCommands, t *target) (support.Bundle, error) {
	var b support.Bundle
	conn, err := v.Open()
	if err != nil {
		return b, err
	}
	status, unanswered := v.Status(ctx, conn)
	for _, h := range status.Hosts {
		if h.Service != plan.Removed {
			b.Hosts = append(b.Hosts, h.Name)
		}
	}
	if len(b.Hosts) == 0 {
		local, err := t.local()
		if b.Hosts = peerNames(local); len(b.Hosts) == 0 {
			return b, errors.Join(errors.New("the site's hosts are not known"), unanswered, err)
		}
	}
	b.Ways = func(host string) []support.Fetch {
		ways := []support.Fetch{support.Through(conn, host)}
		if unanswered != nil {
			ways[0] = func(context.Context, func(api.SupportPart)) error { return unanswered }
		}
		if direct, err := t.at(host); err == nil && host != status.Host { // root on a host has no certificate
			ways = append(ways, support.Through(direct, host))
		}
		if unanswered == nil || !t.onHost() {
			return ways
		}
		if site, err := t.load(); err == nil {
			if self, err := identifyHost(site); err == nil && self == host {
				ways = append(ways, support.Host{Name: host, Release: p.Version, Site: site}.Collect)
			}
		}
		return ways
	}
	b.OnProgress = func(host string, bytes int64) {
		if !v.JSON {
			v.Screen.Live(host, "", fmt.Sprintf("collecting from %s: %d KiB", host, (bytes+1023)>>10))
		}
	}
	return b, nil
}

// onHost reports whether the command runs on a host of the site, and uses that host's daemon.
func (t *target) onHost() bool { return !t.remote() }

// saveBundle writes the bundle to path. The file appears only when it is complete.
func saveBundle(ctx context.Context, b support.Bundle, path string) (problems []string, size int64, err error) {
	f, err := os.CreateTemp(filepath.Dir(path), ".bumpless-support")
	if err != nil {
		return nil, 0, commands.Misuse("site support-bundle: %v", err)
	}
	defer os.Remove(f.Name())
	problems, err = b.Write(ctx, f)
	info, statErr := f.Stat()
	if err := errors.Join(err, statErr, f.Close()); err != nil {
		return nil, 0, err
	}
	return problems, info.Size(), os.Rename(f.Name(), path)
}
