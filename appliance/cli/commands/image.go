package commands

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/output"
)

type imageEndpoint = api.Watch[api.ImageRequest, api.ImageLine]

func (v *Runner) imageCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "image",
		Short: "manage the disk images from which guests' disks are created",
		Args:  cobra.ArbitraryArgs,
		RunE:  v.Family,
	}
	c.AddCommand(v.listImagesCommand(),
		v.changeImageCommand("copy", api.CopyImage,
			"copy an image to the servers that lack it; resumes an interrupted copy"),
		v.changeImageCommand("verify", api.VerifyImage, "check an image's hash on every server"),
		v.changeImageCommand("remove", api.RemoveImage,
			"delete an image on every server; disks created from it are kept"))
	return c
}

func (v *Runner) listImagesCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "list the images and the servers that have them",
		Args:  NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			b, err := v.Open()
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(c.Context(), CallTimeout)
			defer cancel()
			list, err := api.ListImages.Call(ctx, b, api.ImagesRequest{})
			if err != nil {
				return err
			}
			return v.Answer("image", "images", list, func() { output.PrintImages(v.Screen, list) })
		},
	}
}

func (v *Runner) changeImageCommand(use string, change imageEndpoint, short string) *cobra.Command {
	dryRun := false
	c := &cobra.Command{
		Use:   use + " IMAGE",
		Short: short,
		Args:  AtMost("IMAGE"),
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return Misuse("image %s: IMAGE is missing; see `%simage list`", use, v.Prefix)
			}
			return v.FollowImage(c.Context(), change, api.ImageRequest{Image: args[0], DryRun: dryRun})
		},
	}
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show the affected servers, but change nothing")
	return c
}

// FollowImage sends a request about an image, shows its progress, and prints the time at which it has succeeded.
func (v *Runner) FollowImage(ctx context.Context, e imageEndpoint, r api.ImageRequest) error {
	b, err := v.Open()
	if err != nil {
		return err
	}
	err = e.Call(ctx, b, r, func(l api.ImageLine) { v.ShowImageLine(r, l) })
	if err == nil && !v.JSON {
		v.Screen.Printf("done at %s\n", time.Now().Format(time.TimeOnly))
	}
	return err
}

// ShowImageLine shows a line of the response to r.
func (v *Runner) ShowImageLine(r api.ImageRequest, l api.ImageLine) {
	switch {
	case v.JSON:
		_ = v.Screen.Emit("image", "progress", l) // the exit status reports the outcome
	case l.Final:
	case l.Total > 0 && !r.DryRun:
		v.ShowTransfer(l.Phase, l.Host, l.Bytes, l.Total)
	default:
		v.Screen.Printf("%s\n", l.Describe(r.DryRun))
	}
}

// ShowTransfer updates the progress line of a file transfer.
func (v *Runner) ShowTransfer(what, host string, bytes, total int64) {
	if !v.JSON {
		// a separate key keeps the rate limit from dropping the final progress line
		v.Screen.Live(fmt.Sprint(what, host, bytes == total), "",
			strings.TrimSpace(fmt.Sprintf("%s %s: %s of %s", host, what, api.Size(bytes), api.Size(total))))
	}
}
