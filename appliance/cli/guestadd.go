package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/config"
	"bumpless/appliance/vm/importer"
)

// addOptions control how new guests are added.
type addOptions struct {
	off, dryRun, replaceDisks bool
	cloneOf                   string // see api.GuestRequest.CloneOf
}

func (v *localCommands) addGuestCommand(t *target) *cobra.Command {
	var o addOptions
	var f importFlags
	c := &cobra.Command{
		Use:   "add FILE...",
		Short: "add guests to the site, upload their disks, and start them",
		Long: aboutFiles + "\n\nDisk images, UEFI variables and TPM state are found next to FILE or at the paths that " +
			"it names.\nPartners start on different servers. Either all guests are added, or none.",
		Example: "  bumpless guest add main1.xml main2.xml --scd station.scd --group bay-1",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return commands.Misuse("guest add: FILE is missing; run `%sguest add FILE`", v.Prefix)
			}
			ctx := c.Context()
			site, err := v.currentSite(ctx)
			if err != nil {
				return err
			}
			guests, err := f.readAll(t, site, args)
			if err != nil {
				return err
			}
			if err := v.chooseServers(ctx, site, guests, f.preferred, t.host == ""); err != nil {
				return err
			}
			for _, g := range guests {
				if err := v.printNotes(g); err != nil {
					return err
				}
			}
			return v.addGuests(ctx, guests, o)
		},
	}
	f.add(c)
	c.Flags().BoolVar(&o.off, "off", false, "add the guests without starting them")
	c.Flags().BoolVar(&o.replaceDisks, "replace-disks", false,
		"set aside the uploaded disks that a removed guest of the same name has left")
	c.Flags().BoolVar(&o.dryRun, "dry-run", false, "check that the servers could run the guests, but change nothing")
	return c
}

// chooseServers sets the preferred host of each guest whose local disks are created now, and the paths of the disks
// that are uploaded. asked is the value of --preferred-host. onHost is true if the daemon runs on this machine.
func (v *localCommands) chooseServers(
	ctx context.Context, site config.Site, guests []importer.Imported, asked string, onHost bool,
) error {
	var status api.Status
	err := v.Call(ctx, func(ctx context.Context, b api.Conn) (err error) {
		status, err = v.Status(ctx, b)
		return err
	})
	if err != nil {
		return err
	}
	for n := range guests {
		m := &guests[n]
		g := &m.Guest
		taken := partnerHosts(site, status, guests, n)
		if g.PreferredHost == asked && slices.Contains(taken, asked) && len(guests) > 1 {
			g.PreferredHost = "" // the flag applies to one partner only
		}
		if g.PreferredHost == "" && createsLocalDisk(*m) {
			if g.PreferredHost = bestServer(site, status, *g, taken); g.PreferredHost == "" {
				return commands.Refuse("insufficient-resources",
					"guest %s: every server has a guest of group %s, or runs another hypervisor: "+
						"choose a server with --preferred-host", g.Name, cmp.Or(g.RedundancyGroup, "-"))
			}
		}
		m.Relocate(site.DiskDir(), onHost && g.PreferredHost == status.Host)
		for h := range status.Hosts {
			if status.Hosts[h].Name == g.PreferredHost {
				status.Hosts[h].FreeMemoryMiB -= g.MemoryMiB
			}
		}
	}
	return nil
}

// createsLocalDisk reports whether the guest has a local disk that can be created on any server.
func createsLocalDisk(m importer.Imported) bool {
	for n, d := range m.Guest.Disks {
		copied := slices.ContainsFunc(m.Copies, func(c importer.Copy) bool { return c.Disk == n })
		if d.Kind == config.DiskLocal && (copied || d.Image != "") {
			return true
		}
	}
	return false
}

// partnerHosts returns the servers on which the partners of guests[n] run or will start.
func partnerHosts(site config.Site, status api.Status, guests []importer.Imported, n int) (hosts []string) {
	g := guests[n].Guest
	if g.RedundancyGroup == "" {
		return nil
	}
	for _, other := range status.Guests {
		if other.Group == g.RedundancyGroup && other.Name != g.Name {
			defined, _ := site.Guest(other.Name)
			hosts = append(hosts, cmp.Or(other.Owner, defined.PreferredHost))
		}
	}
	for k, other := range guests {
		// Redundant partners must start on different servers. A partner that comes later in the list counts only if it
		// prefers a different server than this guest; otherwise the partner is placed elsewhere.
		if other.Guest.RedundancyGroup == g.RedundancyGroup && (k < n || other.Guest.PreferredHost != g.PreferredHost) {
			hosts = append(hosts, other.Guest.PreferredHost)
		}
	}
	return hosts
}

// bestServer returns the server on which a new guest should start, or "" if all are taken. It prefers a server that
// is in service and has room for the guest, and among those the server that receives the upload.
func bestServer(site config.Site, status api.Status, g config.Guest, taken []string) (best string) {
	bestRank := -1
	for _, h := range status.Hosts {
		host, _ := site.Host(h.Name)
		if host.Role != config.Server || host.Hypervisor != cmp.Or(g.Hypervisor, config.QEMUHypervisor) ||
			slices.Contains(taken, h.Name) {
			continue
		}
		rank := 0
		for _, good := range []bool{h.Service == "in-service", h.FreeMemoryMiB >= g.MemoryMiB, h.Name == status.Host} {
			if rank *= 2; good {
				rank++
			}
		}
		if rank > bestRank {
			best, bestRank = h.Name, rank
		}
	}
	return best
}

// addGuests checks the guests, uploads and creates their disks, and then adds all of them in one revision.
func (v *localCommands) addGuests(ctx context.Context, guests []importer.Imported, o addOptions) error {
	r, err := addRequest(guests, o)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(guests, func(m importer.Imported) bool { return m.Guest.HasImages() }) {
		return commands.Submit(ctx, v.Runner, "guest", api.AddGuest, r)
	}
	r.DryRun = true
	if err := v.Call(ctx, func(ctx context.Context, b api.Conn) error {
		_, err := api.AddGuest.Call(ctx, b, r)
		return err
	}); err != nil {
		return err
	}
	uploaded, err := v.createDisks(ctx, guests, o)
	if err == nil {
		r, err = addRequest(guests, o)
	}
	if err == nil {
		err = commands.Submit(ctx, v.Runner, "guest", api.AddGuest, r)
	}
	if err != nil {
		if len(uploaded) > 0 && !v.JSON {
			v.Screen.Printf("the uploaded data is kept (`%simage list`): repeat the command to continue\n", v.Prefix)
		}
		return err
	}
	return v.dropImages(context.WithoutCancel(ctx), uploaded)
}

// addRequest returns the request that adds the guests.
func addRequest(guests []importer.Imported, o addOptions) (api.GuestRequest, error) {
	var list []api.NewGuest
	for _, m := range guests {
		g := api.NewGuest{Definition: string(m.Guest.YAML()), File: "definition of guest " + m.Guest.Name}
		if len(m.Firmware) > 0 {
			var err error
			if g.Firmware, err = m.Firmware.Pack(); err != nil {
				return api.GuestRequest{}, err
			}
		}
		list = append(list, g)
	}
	return api.GuestRequest{
		Definition: list[0].Definition,
		File:       list[0].File,
		Firmware:   list[0].Firmware,
		CloneOf:    o.cloneOf,
		More:       list[1:],
		Off:        o.off,
		DryRun:     o.dryRun,
	}, nil
}

// createDisks uploads the guests' files as temporary images, and creates the disks from their images. It returns the
// names of the temporary images. It removes those names from the definitions, except in a dry run.
func (v *localCommands) createDisks(
	ctx context.Context, guests []importer.Imported, o addOptions,
) (uploaded []string, err error) {
	for _, m := range guests {
		if !m.Guest.HasImages() || o.dryRun && len(m.Copies) > 0 {
			continue
		}
		for _, c := range m.Copies {
			d := &m.Guest.Disks[c.Disk]
			if d.Image, err = v.uploadDisk(ctx, c.From); err != nil {
				return uploaded, err
			}
			if !slices.Contains(uploaded, d.Image) {
				uploaded = append(uploaded, d.Image)
			}
			r := api.ImageRequest{Image: d.Image, To: m.Guest.PreferredHost}
			if d.ReadOnly() {
				r.To = ""
			} else if r.To == "" {
				continue // the server that has received the image creates the disk
			}
			if err := v.WatchImage(ctx, api.CopyImage, r); err != nil {
				return uploaded, err
			}
		}
		r := api.ImageRequest{Definition: string(m.Guest.YAML()), Replace: o.replaceDisks, DryRun: o.dryRun}
		if err := v.WatchImage(ctx, api.CreateDisks, r); err != nil {
			return uploaded, err
		}
		for _, c := range m.Copies {
			m.Guest.Disks[c.Disk].Image = ""
		}
	}
	return uploaded, nil
}

// uploadDisk uploads a file as a temporary image, and returns its name. The name comes from the content, so that a
// repeated command resumes the upload, and two guests with the same image need only one.
func (v *localCommands) uploadDisk(ctx context.Context, path string) (string, error) {
	i, err := v.describeImage(path, filepath.Base(path))
	if err != nil {
		return "", err
	}
	i.Name = "upload-" + i.SHA256[:16]
	return i.Name, v.sendImage(ctx, i, path)
}

// dropImages removes temporary images.
func (v *localCommands) dropImages(ctx context.Context, names []string) (err error) {
	for _, name := range names {
		if failed := v.Call(ctx, func(ctx context.Context, b api.Conn) error {
			return api.RemoveImage.Call(ctx, b, api.ImageRequest{Image: name}, func(api.ImageLine) {})
		}); failed != nil {
			err = errors.Join(err, fmt.Errorf("the guests were added, but the temporary image %s remains: %w; "+
				"run `%simage remove %s`", name, failed, v.Prefix, name))
		}
	}
	return err
}
