package replicated

import (
	"fmt"
	"slices"
)

// A guest with a local disk can start only on a host that has its latest writes: Guest.DiskHost, or the host of a
// Replica that is proved to be in sync. Otherwise the guest waits. On another host it would run on outdated data and
// lose writes that it had already acknowledged.
//
// A host's name does not prove what lies on its disks, so every image has a mark with the disk's ID and a generation.
// The cluster state issues a new generation whenever two images may diverge. DiskHost first writes it into its marks
// and then confirms it, so a crash between the two steps leaves images that are still accepted.

// MaxDisks is the maximum number of local disks in one definition. maxDiskPath is the maximum size of a path in bytes.
const (
	MaxDisks    = 8
	maxDiskPath = 255
)

// Disks identifies the current data of a guest's local disks. All disks of a guest share one generation. Its slices are
// never modified in place.
type Disks struct {
	// List holds the local disks of Guest.Definition and of Guest.Running.
	List []Disk `json:"list,omitempty"`
	// Generation is the lowest generation that a current image on Guest.DiskHost can have. See ConfirmDisks.
	Generation uint64 `json:"generation,omitempty"`
	// Issued is the newest generation. A host writes it into its marks.
	Issued uint64 `json:"issued,omitempty"`
	// Abandoned covers the generations whose images may hold writes that the current data lacks.
	Abandoned Generations `json:"abandoned,omitzero"`
	// Faults lists the hosts whose images are unusable, with one entry for each host.
	Faults []DiskFault `json:"faults,omitempty"`
	// BeforeStart is set from an Assign command until the start is known to have worked. It is never modified.
	BeforeStart *DataHosts `json:"before_start,omitempty"`
}

// Generations is a range of generations that includes From and To. The zero value is empty.
type Generations struct {
	From uint64 `json:"from"`
	To   uint64 `json:"to"`
}

// DataHosts records which hosts held a guest's data before a start. If the start fails before the guest has run, they
// hold it again. See ReportStopped.NeverRan.
type DataHosts struct {
	DiskHost   string  `json:"disk_host,omitempty"`
	Generation uint64  `json:"generation,omitempty"`
	Replica    Replica `json:"replica,omitzero"`
}

// Disk is the identity of one local disk.
type Disk struct {
	// Path is the path of the image, which is the same on every host.
	Path string `json:"path"`
	// ID is unique across guests and sites.
	ID string `json:"id"`
	// Unmarked is set until Guest.DiskHost has confirmed that it has marked the image.
	Unmarked Origin `json:"unmarked,omitempty"`
	// Detached is true if only Guest.Running still has the disk.
	Detached bool `json:"detached,omitempty"`
	// Unused is true until the guest is started with the disk. Until then no replica has the disk.
	Unused bool `json:"unused,omitempty"`
}

// Origin is the source of an image whose mark may not have been written yet.
type Origin string

// Values of Disk.Unmarked.
const (
	NewDisk     Origin = "new"     // the disk was added; its image has no mark, or the disk's own
	MovedDisk   Origin = "moved"   // a move brought the image; its mark has the disk's ID, but may be outdated
	AdoptedDisk Origin = "adopted" // a user has declared the image to be the disk, whatever its mark
)

// Image describes what a host has found at the path of a disk.
type Image struct {
	// Exists is false if there is no image.
	Exists bool
	// ID and Generation are read from the mark. ID is "" if the image has no mark.
	ID         string
	Generation uint64
	// Incomplete is true if a copy into the image has begun and has not finished.
	Incomplete bool
	// Changed is true if another program has replaced or modified the image since it was marked.
	Changed bool
}

// Find returns the disk with the given path.
func (d Disks) Find(path string) (Disk, bool) {
	i := slices.IndexFunc(d.List, func(disk Disk) bool { return disk.Path == path })
	if i < 0 {
		return Disk{}, false
	}
	return d.List[i], true
}

// MayStart returns nil if the guest's host may start the guest on the image at path. It also serves for a start
// without a quorum, with the Disks of the host's claim.
func (d Disks) MayStart(path string, image Image) *DiskFault {
	disk, known := d.Find(path)
	fault := func(kind DiskFaultKind) *DiskFault { return &DiskFault{Path: path, Kind: kind} }
	switch {
	case !image.Exists:
		return fault(ImageMissing)
	case !known:
		return fault(ImageForeign)
	case disk.Unmarked == AdoptedDisk, disk.Unmarked == NewDisk && image.ID == "":
		return nil
	case image.ID != disk.ID:
		return fault(ImageForeign)
	case disk.Unmarked != "":
		return nil
	case image.Changed:
		return fault(ImageChanged)
	case image.Incomplete:
		return fault(ImageIncomplete)
	case image.Generation < d.Generation:
		f := fault(ImageOld)
		f.Detail = fmt.Sprintf("it has generation %d, but the current data has %d", image.Generation, d.Generation)
		return f
	}
	return nil
}

// Treatment is what a host must do with an image before it copies a guest's current data to the image's path.
type Treatment string

// Results of Guest.MayOverwrite.
const (
	Create        Treatment = "create"        // there is no image
	Resynchronise Treatment = "resynchronise" // the image holds nothing but earlier data, and may be overwritten
	SetAside      Treatment = "set-aside"     // the image may hold data that exists nowhere else
	KeepCurrent   Treatment = "keep-current"  // the host holds the current data, so the copy must be refused
	KeepUnmarked  Treatment = "keep-unmarked" // the file is not an image of Bumpless, so the copy must be refused
)

// MayOverwrite returns what host must do with its image at path before it becomes a replica or a move's destination.
func (g Guest) MayOverwrite(host, path string, image Image) Treatment {
	d := g.Disks
	disk, _ := d.Find(path)
	switch {
	case host == g.DiskHost, d.BeforeStart != nil && host == d.BeforeStart.DiskHost:
		return KeepCurrent
	case !image.Exists:
		return Create
	case image.ID == "":
		return KeepUnmarked
	case image.ID != disk.ID, image.Changed, image.Generation > d.Issued:
		return SetAside
	case !image.Incomplete && d.Abandoned.contains(image.Generation):
		return SetAside
	}
	return Resynchronise
}

// MayHaveArrived reports whether a move of the guest is in progress whose destination instance on host may have run
// without the knowledge of the host's daemon: the instance has ended, or an earlier daemon has created it. The host's
// images may then have the newest writes, and the source may still report that the move succeeded. The host must accept
// no replica until the move has ended. bootIndex is the State.Index of the daemon's first lease, or 0 before that
// lease.
func (s State) MayHaveArrived(guest, host string, bootIndex uint64) bool {
	m, moving := s.Moves[guest]
	_, there := s.Guests[guest].MayRun[host]
	inherited := m.Phase != Preparing && (bootIndex == 0 || m.Inherited(bootIndex))
	return moving && m.To == host && (!there || inherited) && !m.NeverRan
}

func (r Generations) contains(n uint64) bool { return r.To != 0 && r.From <= n && n <= r.To }

// abandon records that images from the generation from on may hold writes that the current data lacks. It issues a new
// generation.
func (d *Disks) abandon(from uint64) {
	if d.Abandoned.To != 0 {
		from = min(from, d.Abandoned.From)
	}
	d.Issued++
	d.Abandoned = Generations{From: from, To: d.Issued}
	d.Issued++
}

// ConfirmDisks is the report of Guest.DiskHost that it has durably written Generation into the marks of the disks with
// the given IDs, which are all disks that the guest uses. From then on an older image is refused. If the guest has an
// owner, the host must not send the report before the instance has started.
type ConfirmDisks struct {
	Host       string   `json:"host"`
	Guest      string   `json:"guest"`
	Generation uint64   `json:"generation"`
	IDs        []string `json:"ids"`
}

// AwaitsMarks reports whether the guest's host should write Disks.Issued into its marks and propose ConfirmDisks.
func (g Guest) AwaitsMarks(host string) bool {
	return g.DiskHost == host && g.Disks.Generation < g.Disks.Issued
}

func (s *State) confirmDisks(c ConfirmDisks, by Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	if !ok {
		return UnknownGuest(c.Guest)
	}
	if g.DiskHost != c.Host || c.Generation != g.Disks.Issued {
		return refuse(Stale, "the disks of guest %s have changed since host %s marked them", c.Guest, c.Host)
	}
	g.Disks.Generation, g.Disks.BeforeStart = c.Generation, nil
	g.Disks.update(func(d *Disk) {
		if slices.Contains(c.IDs, d.ID) {
			d.Unmarked = ""
		}
	})
	s.Guests[c.Guest] = g
	return nil
}

func (d *Disks) update(change func(*Disk)) {
	d.List = slices.Clone(d.List)
	for i := range d.List {
		change(&d.List[i])
	}
}

// AdoptDisks is a user's decision that the images on Host are the current data of a guest's local disks, whatever their
// marks. It follows a restore by hand or from a backup. Every other image is set aside before it is
// replaced.
type AdoptDisks struct {
	Guest  string `json:"guest"`
	Host   string `json:"host"`
	Reason string `json:"reason,omitempty"`
}

func (s *State) adoptDisks(c AdoptDisks, by Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	switch h := s.Hosts[c.Host]; {
	case !ok:
		return UnknownGuest(c.Guest)
	case by.Role != roleMayForce:
		return refuse(NotAllowed, "%s has the role %s: replacing the data of guest %s needs the role %s",
			by.Name, by.Role, c.Guest, roleMayForce)
	case !s.IsMember(c.Host):
		return UnknownHost(c.Host)
	case h.Role != Server:
		return refuse(NotInService, "host %s is a %s and holds no disks", c.Host, h.Role)
	case !g.LocalDisk:
		return refuse(NotFound, "guest %s has no local disk", c.Guest)
	case len(g.MayRun) > 0:
		return refuse(MayStillRun, "guest %s may still run on host %s: run `bumpless guest stop %[1]s` first, "+
			"or `bumpless host confirm-off %[2]s` if the host is switched off", c.Guest, sortedKeys(g.MayRun)[0])
	}
	g.DiskHost, g.Replica, g.StartFailedOn = c.Host, Replica{Index: s.Index}, nil
	g.Disks.abandon(0)
	g.Disks.Faults, g.Disks.BeforeStart = nil, nil
	g.Disks.update(func(d *Disk) { d.Unmarked = AdoptedDisk })
	s.Guests[c.Guest] = g
	s.Generation++
	s.note(by, Event{Kind: EventDisksAdopted, Guest: c.Guest, Host: c.Host, Text: withReason(fmt.Sprintf(
		"the images on host %s are now the disks of guest %s (generation %d)", c.Host, c.Guest, g.Disks.Issued), c.Reason)})
	return nil
}

// diskAllows returns a refusal if the host lacks the current data of the guest's local disk.
func (g *Guest) diskAllows(host string) *Refusal {
	if f := g.FaultAgainst(host); f != nil {
		return refuse(DiskElsewhere, "cannot start %s on host %s: %v; %s", g.Name, host, f, f.Remedy(g.Name))
	}
	if !g.LocalDisk || g.DiskHost == "" || g.DiskHost == host || g.Replica.Proved && g.Replica.Host == host {
		return nil
	}
	return refuse(DiskElsewhere,
		"cannot start %s on host %s: the current data of its local disk is only on host %s; bring that host back",
		g.Name, host, g.DiskHost)
}

// disksAtStart records that a new instance on host may write to the guest's local disks from now on. The replica is
// then out of sync, because the two images may differ by a write that was never acknowledged.
func (g *Guest) disksAtStart(host string, index uint64, by Requester) {
	if !g.LocalDisk {
		return
	}
	g.Disks.BeforeStart = &DataHosts{DiskHost: g.DiskHost, Generation: g.Disks.Generation, Replica: g.Replica}
	if g.Replica.Host == host {
		former := Replica{Host: g.DiskHost, Consistent: g.Disks.faultOn(g.DiskHost) == nil,
			Generation: g.Disks.Generation, AtMs: by.AtMs}
		g.Disks.Generation, g.Replica = g.Replica.Generation, former
	}
	g.DiskHost = host
	g.Disks.update(func(d *Disk) { d.Unused = false })
	g.outdateReplica(index, by)
}

// undoStart returns the guest's data to the hosts that held it before a start that failed before the guest ran.
func (g *Guest) undoStart(index uint64) {
	if b := g.Disks.BeforeStart; b != nil {
		g.DiskHost, g.Disks.Generation, g.Replica = b.DiskHost, b.Generation, b.Replica
		g.Replica.Index, g.Disks.BeforeStart = index, nil
	}
}

// DisksAllowAnotherHost reports whether the guest's disks would let it start elsewhere if its instance never ran.
func (g Guest) DisksAllowAnotherHost() bool {
	b := g.Disks.BeforeStart
	return b != nil && (b.DiskHost != g.Owner || b.Replica.Proved)
}

// RunsWithLocalDisk reports whether the definition of the guest's existing instances has a local disk.
func (g Guest) RunsWithLocalDisk() bool { return g.RunningLocalDisk || g.Running == "" && g.LocalDisk }

// disksAfterMove records that the destination of m has the guest's current data. The image on the source is the replica
// from now on. It is in sync if the destination's was, because the destination mirrors every write back to the source.
func (g *Guest) disksAfterMove(m Move, index uint64, by Requester) {
	if !g.RunsWithLocalDisk() {
		return // a local disk that is only in a definition awaiting a restart has not been moved
	}
	before := g.Replica
	g.DiskHost, g.Disks.BeforeStart = m.To, nil
	g.Disks.setFault(m.To, nil)
	g.Disks.Issued++
	g.Disks.update(func(d *Disk) {
		if d.Unmarked != NewDisk {
			d.Unmarked = MovedDisk
		}
	})
	g.Replica = Replica{Index: index}
	if m.Replicate && g.Disks.faultOn(m.From) == nil {
		g.Replica = Replica{Host: m.From, Consistent: true, Generation: g.Disks.Generation, AtMs: by.AtMs, Index: index}
		g.Replica.Differs = before.Differs && before.Host == m.To
		if before.InSync && before.Host == m.To {
			g.Replica.InSync, g.Replica.Proved = true, before.Proved
		}
	}
}

// disksAfterLostMove records that the destination of m may have run the guest, although the source's data stays
// current. Only an instance without a lease or without a mirror can have acknowledged a write there.
func (g *Guest) disksAfterLostMove(m Move, index uint64, by Requester) {
	if !g.RunsWithLocalDisk() {
		return
	}
	if (g.OutlivesWaiting() || !m.Replicate) && !m.NeverRan {
		g.Disks.abandon(0)
	}
	if len(g.MayRun) > 0 || !g.Replica.Proved {
		g.outdateReplica(index, by)
	}
}

// RemovedDisks remembers the disks of a removed guest. If a guest of that name is added again with the same paths, it
// continues with the newest data, and not with an older image that another host still has.
type RemovedDisks struct {
	Guest    string `json:"guest"`
	DiskHost string `json:"disk_host"`
	Disks    Disks  `json:"disks"`
}

// rememberDisks adds the disks of g, which is being removed, to State.RemovedDisks.
func (s *State) rememberDisks(g Guest) {
	if g.DiskHost == "" || g.Disks.Issued == 0 {
		return
	}
	g.Disks.Faults, g.Disks.BeforeStart = nil, nil
	list := append(slices.Clone(s.RemovedDisks), RemovedDisks{Guest: g.Name, DiskHost: g.DiskHost, Disks: g.Disks})
	s.RemovedDisks = list[max(0, len(list)-MaxGuests):]
}

// recallDisks gives the new guest g the disks of a removed guest of the same name, if c uses one of them.
func (s *State) recallDisks(g *Guest, c DefineGuest) {
	i := slices.IndexFunc(s.RemovedDisks, func(r RemovedDisks) bool { return r.Guest == g.Name })
	if i < 0 {
		return
	}
	r := s.RemovedDisks[i]
	s.RemovedDisks = slices.Delete(slices.Clone(s.RemovedDisks), i, i+1)
	if !c.NewImages && slices.ContainsFunc(r.Disks.List, func(d Disk) bool { return slices.Contains(c.Disks, d.Path) }) {
		g.DiskHost, g.Disks = r.DiskHost, r.Disks
	}
}

// defineDisks gives each of the paths in c a disk ID, unless it has one.
func (s *State) defineDisks(g *Guest, c DefineGuest) {
	paths, origin := c.Disks, NewDisk
	if c.NewImages && c.DiskHost != "" && c.DiskHost == g.DiskHost {
		origin = AdoptedDisk // the images may have the marks of another guest
	}
	g.Disks.update(func(d *Disk) { d.Detached = !slices.Contains(paths, d.Path) })
	g.Disks.drop(func(d Disk) bool { return d.Detached && d.Unmarked == NewDisk && len(g.Disks.List) > MaxDisks })
	for i, path := range paths {
		if _, known := g.Disks.Find(path); !known {
			id := fmt.Sprintf("%.16s-%d-%s-%d", s.Site.ID, s.Index, g.Name, i)
			g.Disks.List = append(g.Disks.List, Disk{Path: path, ID: id, Unmarked: origin, Unused: true})
		}
	}
	g.Disks.Faults = nil
	if g.flaw() != "" {
		g.Replica.Proved = false
		if b := g.Disks.BeforeStart; b != nil {
			unproved := *b
			unproved.Replica.Proved, g.Disks.BeforeStart = false, &unproved
		}
	}
}

// forgetDetachedDisks forgets the disks that neither the definition nor an existing instance has.
func (g *Guest) forgetDetachedDisks() {
	if g.Running == "" {
		g.Disks.drop(func(d Disk) bool { return d.Detached })
	}
	if !g.LocalDisk && !g.RunningLocalDisk {
		g.DiskHost, g.Disks, g.Replica = "", Disks{}, Replica{}
	}
}

func (d *Disks) drop(unwanted func(Disk) bool) {
	if slices.ContainsFunc(d.List, unwanted) {
		d.List = slices.DeleteFunc(slices.Clone(d.List), unwanted)
	}
}

// checkDisks refuses a list of paths that is too long, or that has an invalid or repeated path.
func (c DefineGuest) checkDisks() *Refusal {
	_, repeated := duplicate(slices.Clone(c.Disks))
	if len(c.Disks) > MaxDisks || repeated ||
		slices.ContainsFunc(c.Disks, func(p string) bool { return p == "" || p != ClipTo(maxDiskPath, p) }) {
		return refuse(Malformed, "guest %s has invalid local disks: want at most %d different paths of 1 to %d bytes",
			c.Name, MaxDisks, maxDiskPath)
	}
	return nil
}

// lostGenerations is more than the generations that can have been issued in the part of a log that a recovery loses.
const lostGenerations = 1_000_000

// disksAfterRecovery accounts for the commands that a recovered cluster may have lost. They may have issued
// generations, and may have marked a replica as out of sync.
func (s *State) disksAfterRecovery(by Requester) {
	for name, g := range s.Guests {
		if g.DiskHost == "" {
			continue
		}
		from := g.Disks.Issued + 1
		g.Disks.Issued += lostGenerations
		g.Disks.abandon(from)
		g.Disks.BeforeStart = nil
		g.outdateReplica(s.Index, by)
		s.Guests[name] = g
	}
}
