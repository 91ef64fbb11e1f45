package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/config"
	"bumpless/appliance/vm/importer"
)

func (v *verbs) cloneGuestCommand(t *target) *cobra.Command {
	start, dryRun := false, false
	c := &cobra.Command{Use: "clone GUEST NEW", Short: "make a new guest of a stopped one, with copies of its disks", Args: commands.AtMost("GUEST", "NEW"), ValidArgsFunction: v.Complete(commands.GuestNames),
		Long: "Say it on the server that has GUEST's disks. NEW stays off, as both have the same host name\nand addresses inside: change those before both run in one network.",
		RunE: func(c *cobra.Command, args []string) error {
			if err := v.Need(c, args, commands.AGuest); err != nil {
				return err
			}
			if len(args) < 2 {
				return commands.Misuse("guest clone: NEW is missing, the clone's name; say `%sguest clone %s NEW`", v.Prefix, args[0])
			}
			if err := config.GuestName(args[1]); err != nil {
				return commands.Misuse("guest clone: NEW is the clone's name: %v", err)
			}
			if t.host != "" {
				return commands.Misuse("guest clone: the disks are read where it is typed: say it on the server that has them, without --host")
			}
			made, here, err := v.cloneOf(c.Context(), t, args[0], args[1])
			if err != nil {
				return err
			}
			if err := v.printNotes(made.Notes); err != nil {
				return err
			}
			text := made.Guest.YAML()
			r := api.GuestRequest{Definition: string(text), File: "definition of the clone", Off: !start}
			if dryRun {
				r.DryRun = true
				return v.addGuest(c.Context(), r)
			}
			return v.addClone(c.Context(), made, here, r)
		}}
	c.Flags().BoolVar(&start, "start", false, "start it")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "say what would be made, ask each server whether it could run it, and do nothing")
	return c
}

// cloneOf a guest that is off, and whose disks are on this host; here is the host's name.
func (v *verbs) cloneOf(ctx context.Context, t *target, name, as string) (made importer.Cloned, here string, err error) {
	site, err := t.load()
	if err != nil {
		return made, "", err
	}
	var status api.Status
	var was api.GuestDefinition
	err = v.Call(ctx, func(ctx context.Context, b api.Conn) (err error) {
		if was, err = api.GetDefinition.Call(ctx, b, api.GuestNameRequest{Guest: name}); err == nil {
			status, err = v.Status(ctx, b)
		}
		return err
	})
	if err == nil {
		err = v.mayClone(status, was, as)
	}
	if err != nil {
		return made, "", err
	}
	g, err := site.ParseGuest("definition of guest "+name, []byte(was.Text), nil)
	if err != nil {
		return made, "", err
	}
	if made, err = importer.Clone(g, as); err != nil {
		return made, "", commands.Refuse("malformed", "guest %s cannot be cloned:\n%v", name, err)
	}
	for _, c := range made.Copies {
		if err := copiable(c); err != nil {
			return made, "", err
		}
	}
	return made, status.Host, nil
}

// mayClone refuses a guest whose disks change, or are old here: a move leaves the former host's.
func (v *verbs) mayClone(s api.Status, was api.GuestDefinition, as string) error {
	for _, g := range s.Guests {
		switch {
		case g.Name == as:
			return commands.Refuse("already-exists", "guest %s is there already: give the clone another name", as)
		case g.Name == was.Guest && (g.WantRunning || len(g.MayRun) > 0):
			return commands.Refuse("busy", "guest %s is not off, and its disks change: say `%sstop %s` first", g.Name, v.Prefix, g.Name)
		}
	}
	if was.DiskHost != "" && was.DiskHost != s.Host {
		return commands.Refuse("disk-elsewhere", "what guest %s wrote to its disks is on host %s: say it there", was.Guest, was.DiskHost)
	}
	return nil
}

// copiable refuses what is no file, and to write over one.
func copiable(c importer.Copy) error {
	info, err := os.Stat(c.From)
	switch {
	case err != nil:
		return commands.Refuse("missing-prerequisite", "disk %s cannot be read here (%v): say it on the server that has it", c.From, err)
	case !info.Mode().IsRegular():
		return commands.Refuse("malformed", "disk %s is a whole block device: copy it by `qemu-img convert`, and add the clone by a definition with that disk (`bumpless guest export`)", c.From)
	}
	if _, err := os.Stat(c.To); !errors.Is(err, fs.ErrNotExist) {
		return commands.Refuse("already-exists", "%s is there already, where the copy of disk %s would be: remove it if nothing needs it", c.To, c.From)
	}
	return nil
}

// addClone copies the disks by way of images, which go again, and adds the guest.
func (v *verbs) addClone(ctx context.Context, made importer.Cloned, here string, r api.GuestRequest) (err error) {
	if err := v.wouldTake(ctx, r); err != nil {
		return err
	}
	var sent []string
	defer func() { err = errors.Join(err, v.dropImages(context.WithoutCancel(ctx), sent)) }()
	for _, c := range made.Copies {
		if err := v.sendCopy(ctx, c); err != nil {
			return err
		}
		sent = append(sent, c.Image)
		if host := made.Guest.PreferredHost; host != "" && host != here { // which makes the disks
			if err := v.FollowImage(ctx, api.CopyImage, api.ImageRequest{Image: c.Image}); err != nil {
				return err
			}
		}
	}
	if err := v.makeDisks(ctx, r); err != nil {
		return err
	}
	err = v.addWithDisks(ctx, made.Guest, r)
	if err != nil && !v.JSON {
		v.Screen.Printf("the clone's disks were made; where `%sguests` does not list it, nothing needs them\n", v.Prefix)
	}
	return err
}

// addWithDisks adds a guest whose disks were made, without the names of their images, which go.
func (v *verbs) addWithDisks(ctx context.Context, g config.Guest, r api.GuestRequest) error {
	g.Disks = slices.Clone(g.Disks)
	for n := range g.Disks {
		g.Disks[n].Image = ""
	}
	text := g.YAML()
	r.Definition = string(text)
	return v.addGuest(ctx, r)
}

// sendCopy of a disk to this host's daemon, as an image. A name that is taken is not taken over:
// the image goes in the end.
func (v *verbs) sendCopy(ctx context.Context, c importer.Copy) error {
	err := v.Call(ctx, func(ctx context.Context, _ api.Conn) error {
		b, err := v.Open()
		if err != nil {
			return err
		}
		list, err := api.ListImages.Call(ctx, b, api.ImagesRequest{})
		if slices.ContainsFunc(list, func(i api.Image) bool { return i.Name == c.Image }) {
			return commands.Refuse("already-exists", "there is an image %s, as a clone that was broken off leaves it: say `%simage remove %s` first", c.Image, v.Prefix, c.Image)
		}
		return err
	})
	if err != nil {
		return err
	}
	i, err := v.hashed(c.From, c.Image)
	if err != nil {
		return err
	}
	return v.sendImage(ctx, i, c.From)
}

// dropImages that the clone's disks were made of.
func (v *verbs) dropImages(ctx context.Context, names []string) (err error) {
	for _, name := range names {
		b, failed := v.Open()
		if failed == nil {
			ctx, cancel := context.WithTimeout(ctx, commands.CallWait)
			failed = api.RemoveImage.Call(ctx, b, api.ImageRequest{Image: name}, func(api.ImageLine) {})
			cancel()
		}
		if failed != nil {
			err = errors.Join(err, fmt.Errorf("image %s is not needed any more, and could not be removed: %w: say `%simage remove %s`", name, failed, v.Prefix, name))
		}
	}
	return err
}
