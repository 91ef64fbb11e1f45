package cli

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/output"
	"bumpless/appliance/diskimage"
	"bumpless/appliance/vm/importer"
)

// imageCommand returns the image commands that read local files.
func (v *localCommands) imageCommand() *cobra.Command {
	c := &cobra.Command{Use: "image"}
	c.AddCommand(v.addImageCommand())
	return c
}

func (v *localCommands) addImageCommand() *cobra.Command {
	name, dryRun := "", false
	c := &cobra.Command{
		Use:   "add FILE",
		Short: "upload a disk image and copy it to every server",
		Args:  commands.AtMost("FILE"),
		Long: "FILE is a raw or qcow2 image. It is identified by the hash of its content. The transfer leaves\n" +
			"each LAN's reserved bandwidth free. Run the command again to resume an interrupted transfer.",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return commands.Misuse("image add: FILE is missing; run `%simage add FILE`", v.Prefix)
			}
			i, err := v.describeImage(args[0], name)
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
			return v.FollowImage(c.Context(), api.CopyImage, api.ImageRequest{Image: i.Name})
		},
	}
	c.Flags().StringVar(&name, "name", "", "name of the image; default: the file name without its extension")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show what would be added, but change nothing")
	return c
}

// describeImage returns the name, size, format and SHA-256 hash of the image file at path.
func (v *localCommands) describeImage(path, name string) (api.Image, error) {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return api.Image{}, commands.Misuse("image add: %s is not a readable file", path)
	}
	i := api.Image{
		Bytes: info.Size(),
		Name:  cmp.Or(name, strings.ToLower(strings.TrimSuffix(filepath.Base(path), filepath.Ext(path)))),
	}
	if i.Format, err = importer.ImageFormat(path); err != nil {
		return i, commands.Misuse("image add: %v", err)
	}
	i.SHA256, err = diskimage.Hash(path, func(bytes int64) { v.ShowTransfer("read "+filepath.Base(path), "", bytes, i.Bytes) })
	return i, err
}

func (v *localCommands) sendImage(ctx context.Context, i api.Image, path string) error {
	client, err := v.Open()
	if err != nil {
		return err
	}
	opening, cancel := context.WithTimeout(ctx, commands.CallTimeout)
	defer cancel()
	to, err := api.UploadImage.Open(opening, client, i)
	if err != nil {
		return err
	}
	defer to.Close()
	defer context.AfterFunc(ctx, func() { _ = to.Close() })() // Ctrl-C aborts the upload
	return diskimage.Send(to, i, path, func(bytes int64) {
		v.ShowTransfer("send "+filepath.Base(path), "", bytes, i.Bytes)
	})
}
