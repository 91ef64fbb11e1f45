package cli

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/output"
	"bumpless/appliance/diskimage"
	"bumpless/appliance/vm/importer"
)

// imageCommand keeps disk images on the servers. It reads files where it is typed, and so is for
// the command line only.
func (v *verbs) imageCommand() *cobra.Command {
	c := &cobra.Command{Use: "image", Short: "keep disk images on the servers, of which guests' disks are made", Args: cobra.ArbitraryArgs, RunE: v.Family}
	c.AddCommand(v.addImageCommand(), v.listImagesCommand(),
		v.changeImageCommand("copy", api.CopyImage, "copy an image to the servers that lack it; one that was interrupted goes on"),
		v.changeImageCommand("verify", api.VerifyImage, "compare an image's file with its hash, on every server"),
		v.changeImageCommand("remove", api.DropImage, "delete an image on every server; disks that were made of it stay"))
	return c
}

func (v *verbs) listImagesCommand() *cobra.Command {
	return &cobra.Command{Use: "list", Short: "the images, and the servers that have them", Args: commands.NothingMore,
		RunE: func(c *cobra.Command, _ []string) error {
			b, err := v.Open()
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(c.Context(), commands.CallWait)
			defer cancel()
			list, err := api.ListImages.Call(ctx, b, api.ImagesRequest{})
			if err != nil {
				return err
			}
			return v.Answer("image", "images", list, func() { output.PrintImages(v.Screen, list) })
		}}
}

func (v *verbs) addImageCommand() *cobra.Command {
	name, dryRun := "", false
	c := &cobra.Command{Use: "add FILE", Short: "take a disk image in, and copy it to every server", Args: commands.AtMost("FILE"),
		Long: "FILE is a raw or qcow2 image. It is known by the hash of its content. Copies leave the\nreserve of each LAN alone. An interrupted one goes on when the command is given again.",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return commands.Misuse("image add: FILE is missing; say `%simage add FILE`", v.Prefix)
			}
			i, err := v.hashed(args[0], name)
			if err != nil {
				return err
			}
			if dryRun {
				return v.Answer("image", "accepted", api.Accepted{Text: "would add image " + i.Name}, func() {
					v.Screen.Printf("would add image %s, %s, SHA-256 %s\n", i.Name, output.Size(i.Bytes), i.SHA256)
				})
			}
			if err := v.sendImage(c.Context(), i, args[0]); err != nil {
				return err
			}
			return v.changeImage(c.Context(), api.ImageRequest{Change: api.CopyImage, Image: i.Name})
		}}
	c.Flags().StringVar(&name, "name", "", "of the image; default: the file's, without its ending")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "say what would be added, and do nothing")
	return c
}

// hashed describes an image's file.
func (v *verbs) hashed(path, name string) (api.Image, error) {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return api.Image{}, commands.Misuse("image add: %s is no file that can be read", path)
	}
	i := api.Image{Bytes: info.Size(), Name: cmp.Or(name, strings.ToLower(strings.TrimSuffix(filepath.Base(path), filepath.Ext(path))))}
	if i.Format, err = importer.ImageFormat(path); err != nil {
		return i, commands.Misuse("image add: %v", err)
	}
	i.SHA256, err = diskimage.Hash(path, func(bytes int64) { v.part("read", "", bytes, i.Bytes) })
	return i, err
}

func (v *verbs) sendImage(ctx context.Context, i api.Image, path string) error {
	client, err := v.Open()
	if err != nil {
		return err
	}
	opening, cancel := context.WithTimeout(ctx, commands.CallWait)
	defer cancel()
	to, err := api.UploadImage.Open(opening, client, i)
	if err != nil {
		return err
	}
	defer to.Close()
	defer context.AfterFunc(ctx, func() { _ = to.Close() })() // Ctrl-C
	return diskimage.Send(to, i, path, func(bytes int64) { v.part("send", "", bytes, i.Bytes) })
}

// part shows how far a file is.
func (v *verbs) part(what, host string, bytes, total int64) {
	if !v.JSON {
		v.Screen.Live(what+host, strings.TrimSpace(fmt.Sprintf("%s %s: %s of %s", host, what, output.Size(bytes), output.Size(total))))
	}
}

func (v *verbs) changeImageCommand(use, change, short string) *cobra.Command {
	dryRun := false
	c := &cobra.Command{Use: use + " IMAGE", Short: short, Args: commands.AtMost("IMAGE"),
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return commands.Misuse("image %s: IMAGE is missing; see `%simage list`", use, v.Prefix)
			}
			return v.changeImage(c.Context(), api.ImageRequest{Change: change, Image: args[0], DryRun: dryRun})
		}}
	c.Flags().BoolVar(&dryRun, "dry-run", false, "say on which servers, and do nothing")
	return c
}

// changeImage follows a change to its end.
func (v *verbs) changeImage(ctx context.Context, r api.ImageRequest) error {
	b, err := v.Open()
	if err != nil {
		return err
	}
	would := map[bool]string{true: "would "}[r.DryRun]
	err = api.ChangeImage.Call(ctx, b, r, func(l api.ImageLine) {
		switch {
		case v.JSON:
			_ = v.Screen.Emit("image", "progress", l) // the command's end tells how it ended
		case l.Final:
		case l.Total > 0 && !r.DryRun:
			v.part(l.Phase, l.Host, l.Bytes, l.Total)
		default:
			v.Screen.Printf("%s: %s%s\n", l.Host, would, l.Phase)
		}
	})
	if err == nil && !v.JSON {
		v.Screen.Printf("done at %s\n", time.Now().Format(time.TimeOnly))
	}
	return err
}

// makeDisks of a guest that is to be added, where its definition names images. A guest that would
// be refused gets none.
func (v *verbs) makeDisks(ctx context.Context, r api.GuestRequest) error {
	if !strings.Contains(r.Definition, "image:") {
		return nil
	}
	if err := v.wouldTake(ctx, r); err != nil {
		return err
	}
	return v.changeImage(ctx, api.ImageRequest{Change: api.UseImage, Definition: r.Definition, DryRun: r.DryRun})
}

// wouldTake asks whether the site would take a guest's definition.
func (v *verbs) wouldTake(ctx context.Context, r api.GuestRequest) error {
	r.DryRun = true
	return v.Call(ctx, func(ctx context.Context, b api.Conn) error {
		_, err := api.ChangeGuest.Call(ctx, b, r)
		return err
	})
}
