package replicated

import "fmt"

// DiskFault is the reason why a host's image of a local disk cannot be used. A *DiskFault is an error.
type DiskFault struct {
	// Host is set by Apply.
	Host   string        `json:"host,omitempty"`
	Path   string        `json:"path"`
	Kind   DiskFaultKind `json:"kind"`
	Detail string        `json:"detail,omitempty"`
}

// DiskFaultKind classifies a DiskFault.
type DiskFaultKind string

// Values of DiskFault.Kind.
const (
	ImageMissing    DiskFaultKind = "missing"
	ImageOld        DiskFaultKind = "old"
	ImageForeign    DiskFaultKind = "foreign"
	ImageChanged    DiskFaultKind = "changed"
	ImageIncomplete DiskFaultKind = "incomplete"
	ImageUnreadable DiskFaultKind = "unreadable"
	ImageIOError    DiskFaultKind = "io-error"
)

var diskFaultTexts = map[DiskFaultKind]string{
	ImageMissing:    "does not exist",
	ImageOld:        "is outdated",
	ImageForeign:    "is not marked as this guest's disk",
	ImageChanged:    "was replaced or modified by another program",
	ImageIncomplete: "is an unfinished copy",
	ImageUnreadable: "cannot be checked",
	ImageIOError:    "has I/O errors",
}

func (f *DiskFault) Error() string {
	text := "the image " + f.Path
	if f.Host != "" {
		text += " on host " + f.Host
	}
	text += " " + diskFaultTexts[f.Kind]
	if f.Detail != "" {
		text += " (" + f.Detail + ")"
	}
	return text
}

// Remedy returns what an operator can do about the fault of the named guest's image.
func (f *DiskFault) Remedy(guest string) string {
	if f.Kind == ImageIOError {
		return "check that host's storage"
	}
	return fmt.Sprintf("put the current image back, or restore one and run `bumpless restore %s disks:%s`",
		guest, f.Host)
}

// ReportDiskFault is a host's report that its image of one of a guest's local disks cannot be used, or that all of its
// images can be used again. The guest does not start on a host with a fault. After an I/O error it still does, unless a
// replica is proved to be in sync. A fault of the replica marks the replica as out of sync and not consistent.
type ReportDiskFault struct {
	Host  string `json:"host"`
	Guest string `json:"guest"`
	// Fault is nil if the host's fault has ended.
	Fault *DiskFault `json:"fault,omitempty"`
}

func (s *State) reportDiskFault(c ReportDiskFault, by Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	if !ok {
		return UnknownGuest(c.Guest)
	}
	if !s.IsMember(c.Host) {
		return UnknownHost(c.Host)
	}
	if refusal := s.setDiskFault(&g, c.Host, c.Fault, by); refusal != nil {
		return refusal
	}
	s.Guests[c.Guest] = g
	return nil
}

// setDiskFault records fault as the state of host's images of g's disks. fault is nil if they can be used.
func (s *State) setDiskFault(g *Guest, host string, fault *DiskFault, by Requester) *Refusal {
	before := g.Disks.faultOn(host)
	if fault == nil {
		if before != nil {
			g.Disks.setFault(host, nil)
			s.Generation++
			s.note(by, Event{Kind: EventDiskUsable, Guest: g.Name, Host: host,
				Text: fmt.Sprintf("the disk images of guest %s on host %s can be used again", g.Name, host)})
		}
		return nil
	}
	f := DiskFault{Host: host, Path: ClipTo(maxDiskPath, fault.Path), Kind: fault.Kind, Detail: Clip(fault.Detail)}
	if diskFaultTexts[f.Kind] == "" {
		return refuse(Malformed, "%.40q is not a kind of disk fault", f.Kind)
	}
	g.Disks.setFault(host, &f)
	if host == g.Replica.Host {
		g.outdateReplica(s.Index, by)
		g.Replica.Consistent, g.Disks.BeforeStart = false, nil
	}
	if before == nil || before.Kind != f.Kind || before.Path != f.Path {
		s.Generation++
		s.note(by, Event{Kind: EventDiskFault, Guest: g.Name, Host: host, Text: "guest " + g.Name + ": " + f.Error()})
	}
	return nil
}

// FaultAgainst returns the fault that keeps the guest from starting on host, or nil.
func (g Guest) FaultAgainst(host string) *DiskFault {
	f := g.Disks.faultOn(host)
	if f != nil && f.Kind == ImageIOError && !(g.Replica.Proved && g.Replica.Host != host) {
		return nil // a disk with errors is better than no protection
	}
	return f
}

func (d Disks) faultOn(host string) *DiskFault {
	for _, f := range d.Faults {
		if f.Host == host {
			return &f
		}
	}
	return nil
}

func (d *Disks) setFault(host string, f *DiskFault) {
	var faults []DiskFault
	for _, other := range d.Faults {
		if other.Host != host {
			faults = append(faults, other)
		}
	}
	if f != nil {
		faults = append(faults, *f)
	}
	d.Faults = faults
}
