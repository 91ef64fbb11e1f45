package cli

import (
	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/flows/guestadd"
)

// diskCommand returns the disk command that reads local files.
func (v *localCommands) diskCommand() *cobra.Command {
	c := &cobra.Command{Use: "disk"}
	c.AddCommand(commands.Needs(api.UploadImage.Route, v.uploadCommand()))
	return c
}

func (v *localCommands) uploadCommand() *cobra.Command {
	name, dryRun := "", false
	c := &cobra.Command{
		Use:   "upload FILE",
		Short: "upload a disk image and copy it to every server",
		Args:  commands.AtMost("FILE"),
		Long: "FILE is a raw or qcow2 image. It is identified by the hash of its content. The transfer leaves\n" +
			"each LAN's reserved bandwidth free. Run the command again to resume an interrupted transfer.",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return commands.Misuse("disk upload: FILE is missing; run `%sdisk upload FILE`", v.Prefix)
			}
			i, err := guestadd.Adder{OnProgress: v.Progress()}.DescribeImage(args[0], name)
			if err != nil {
				return err
			}
			if dryRun {
				return v.Answer("accepted", api.Accepted{Text: "would add image " + i.Name}, func() {
					v.Screen.Printf("would add image %s, %s, SHA-256 %s\n", i.Name, api.Size(i.Bytes), i.SHA256)
				})
			}
			a, err := v.adder()
			if err != nil {
				return err
			}
			if err := a.SendImage(c.Context(), i, args[0]); err != nil {
				return err
			}
			return commands.Perform(c.Context(), v.Runner, a.Conn, api.CopyImage, api.ImageRequest{Image: i.Name})
		},
	}
	c.Flags().StringVar(&name, "name", "", "name of the image; default: the file name without its extension")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show what would be added, but change nothing")
	return c
}
