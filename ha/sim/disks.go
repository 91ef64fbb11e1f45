package sim

import (
	"slices"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// This file models the images of local disks and their marks (appliance/storage/diskmark). A guest has at most one
// local disk. mirror.go models replication, and checkdisks.go has the checker.

// content is the data of an image: the newest write, and the writes before it. It is never modified, except for
// acknowledged.
type content struct {
	before       *content
	writes       int
	acknowledged bool // the write has completed for the guest
}

// has reports whether c includes the write w and all writes before it. w may be nil.
func (c *content) has(w *content) bool {
	for c != nil && w != nil && c.writes > w.writes {
		c = c.before
	}
	return w == nil || c == w
}

// image is a file at the path of a guest's disk, together with its mark.
type image struct {
	replicated.Image
	data *content
	// older is a backup of the image from before its mark last changed, or nil.
	older *image
	// damaged is true if a fault, or an unfinished copy, justifies a refusal of the image.
	damaged bool
	// vouched is the newest generation of this image that a host has reported to the cluster.
	vouched uint64
	// ownWrites counts the writes of instances on the image's own host.
	ownWrites int
}

func diskPath(guest string) string { return "/disks/" + guest }

// image returns the host's image of the guest's disk. Its field Exists is false if there is none.
func (h *host) image(guest string) *image {
	if h.images[guest] == nil {
		h.images[guest] = &image{damaged: true}
	}
	return h.images[guest]
}

// mark writes the disk's ID and newest generation into the mark of a complete image.
func (i *image) mark(guest string, d replicated.Disks) {
	disk, _ := d.Find(diskPath(guest))
	if i.ID == disk.ID && i.Generation < d.Issued && !i.Incomplete {
		i.older = &image{Image: i.Image, data: i.data}
	}
	if i.ID != disk.ID {
		i.Generation, i.older = 0, nil
	}
	i.Image = replicated.Image{Exists: true, ID: disk.ID, Generation: max(i.Generation, d.Issued)}
	i.damaged = false
}

// chooseDisks gives most guests of a run with Options.Disks a local disk on one server, and most disks a replica.
func (w *World) chooseDisks() {
	w.disks = map[string]diskChoice{}
	if !w.Disks {
		return
	}
	for i, name := range siteGuests {
		if i == 0 || w.chance(0.8) {
			h := w.hosts[i%w.Servers]
			w.disks[name] = diskChoice{firstHost: h.name, replicate: w.chance(0.85)}
			h.images[name] = &image{Image: replicated.Image{Exists: true}, data: &content{}}
		}
	}
	w.every(writeInterval, w.writeDisks)
}

// diskChoice is the configuration of a guest's local disk.
type diskChoice struct {
	firstHost string // the server on which the image was created
	replicate bool
}

// openImage checks the image of a guest before a start, and marks it with the newest generation.
func (h *host) openImage(guest string, d replicated.Disks) *replicated.DiskFault {
	if _, local := h.w.disks[guest]; !local {
		return nil
	}
	i := h.image(guest)
	if fault := d.MayStart(diskPath(guest), i.Image); fault != nil {
		h.w.check.refused(h, guest, fault)
		return fault
	}
	i.mark(guest, d)
	return nil
}

// keepMarks makes the daemon confirm new generations, and report the end of a fault.
func (d *daemon) keepMarks(g replicated.Guest, instances []agent.Observed) {
	h, i := d.h, d.h.image(g.Name)
	if g.DiskHost != h.name || g.Disks.MayStart(diskPath(g.Name), i.Image) != nil {
		return
	}
	if f := g.FaultAgainst(h.name); f != nil {
		d.report("usable/"+g.Name, replicated.Command{
			ReportDiskFault: &replicated.ReportDiskFault{Host: h.name, Guest: g.Name},
		})
	}
	started := slices.ContainsFunc(instances, func(c agent.Observed) bool {
		return c.Guest == g.Name && c.Epoch == g.Instance
	})
	if g.AwaitsMarks(h.name) && (started || g.Owner == "") {
		i.mark(g.Name, g.Disks)
		d.report("confirm/"+g.Name, replicated.Command{ConfirmDisks: &replicated.ConfirmDisks{
			Host: h.name, Guest: g.Name, Generation: g.Disks.Issued, IDs: []string{i.ID},
		}})
	}
}

// report proposes a command in the host's name, unless one with the same key is in progress.
func (d *daemon) report(key string, c replicated.Command) {
	c.By, c.Boot = replicated.Requester{Name: d.h.name, Role: replicated.RoleHost}, d.h.boot()
	d.job(key, func(end func()) { d.propose(agent.Propose{ProposalKey: key, Command: c}, end) })
}

// diskFaults lists the faults of runs with local disks.
var diskFaults = []fault{
	damagedImage, damagedImage, damagedImage, replicaErrors, replicaErrors, powerCut, lostAfterIsolation, rescueDisk,
}

// lostAfterIsolation cuts a host off until its guests write alone. It then cuts the power, and an engineer steps in.
func lostAfterIsolation(w *World, h *host) {
	alone := w.between(writeLimit, 3*writeLimit)
	cutOffFor(w, h, alone+time.Second)
	w.after(alone, func() {
		if !w.faulty() {
			return
		}
		powerCut(w, h)
		if w.chance(0.5) {
			rescueDisk(w, h)
		} else {
			confirmOff(w, h)
		}
	})
}

// damagedImage cuts a host's power. The host returns without one of its images, or with a backup of it.
func damagedImage(w *World, h *host) {
	h.powerOff("power cut")
	w.after(w.between(time.Second, 15*time.Second), h.powerOn)
	if w.chance(0.3) {
		blackout(w, h)
	}
	guest := pick(w, siteGuests)
	i, claimed := h.image(guest), h.claims[guest].Disks
	unmarked := func(d replicated.Disk) bool { return d.Unmarked != "" }
	// Until a new image is confirmed, nothing distinguishes it from another file.
	if !i.Exists || slices.ContainsFunc(slices.Concat(w.log.state().Guests[guest].Disks.List, claimed.List), unmarked) ||
		w.log.state().Guests[guest].Name == "" || w.log.state().Moves[guest].To == h.name {
		return
	}
	w.Stats.DamagedImages++
	if i.older == nil || w.chance(0.3) {
		w.logf(h.name, "loses the image of %s", guest)
		h.images[guest] = nil
		return
	}
	w.logf(h.name, "gets an image of %s with generation %d", guest, i.older.Generation)
	vouched := i.vouched
	*i = *i.older
	// Within the generations that still count as current, only the file's identity reveals the replacement.
	i.damaged, i.Changed = true, i.Generation >= vouched || claimed.List != nil && i.Generation >= claimed.Generation
}

// replicaErrors makes the writes to a host's replicas fail for a while.
func replicaErrors(w *World, h *host) {
	h.replicasFailUntil = max(h.replicasFailUntil, w.now+w.between(100*time.Millisecond, 6*time.Second))
}

// rescueDisk simulates an engineer who confirms that a host is off, and then gives up the newest data of a guest.
func rescueDisk(w *World, h *host) {
	if h.on {
		return
	}
	confirmOff(w, h)
	for _, name := range siteGuests {
		if w.log.state().Guests[name].DiskHost != h.name {
			continue
		}
		c := replicated.Command{By: engineer, UseReplica: &replicated.UseReplica{Guest: name}}
		if to := pick(w, w.hosts); w.chance(0.3) && to.image(name).Exists {
			c = replicated.Command{By: engineer, AdoptDisks: &replicated.AdoptDisks{Guest: name, Host: to.name}}
		}
		w.after(w.between(0, time.Second), func() {
			// The daemon refuses to adopt an unfinished copy before it proposes the command.
			if c.AdoptDisks == nil || !w.host(c.AdoptDisks.Host).image(name).Incomplete {
				w.submit(c)
			}
		})
	}
}

// restoreDisks does what an engineer must do for a guest whose current image is lost, and reports whether there is one.
func (w *World) restoreDisks() (lost bool) {
	for _, name := range siteGuests {
		g := w.log.state().Guests[name]
		if g.FaultAgainst(g.DiskHost) == nil || g.Replica.Proved || len(g.MayRun) > 0 {
			continue
		}
		lost = true
		c := replicated.Command{By: engineer, UseReplica: &replicated.UseReplica{Guest: name}}
		if !g.Replica.Consistent {
			c = replicated.Command{By: engineer, AdoptDisks: &replicated.AdoptDisks{Guest: name, Host: g.DiskHost}}
			if i := w.host(g.DiskHost).image(name); !i.Exists || i.data == nil {
				*i = image{Image: replicated.Image{Exists: true}, data: &content{}, damaged: true} // from a backup
			}
		}
		if h := w.log.leader; h != nil && h.d != nil {
			h.d.submit(c, true, func(bool, replicated.Result) {})
		}
	}
	return lost
}
