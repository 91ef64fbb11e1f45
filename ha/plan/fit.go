package plan

import (
	"fmt"
	"slices"
	"strings"
)

// Resources is what a host offers to guests, or what a guest needs.
type Resources struct {
	Hypervisor string // qemu or xen
	MemoryMiB  int    // 0 for a host means unknown
	CPUs       int    // CPUs that a guest has for itself alone
	Named      string // devices and networks, separated by spaces
}

// Lack is a server's latest report of why it cannot take a guest. It can be outdated, so it never stops a guest,
// changes no failover policy, and forbids no start.
type Lack struct {
	// Missing lists what the server lacks for the guest's latest definition, such as a file, or is "".
	Missing string `json:"missing,omitempty"`
	// Refusal is why the server would refuse a move of the running guest from host From, or "".
	Refusal string `json:"refusal,omitempty"`
	From    string `json:"from,omitempty"`
}

// Fit holds the facts that decide whether a host can run a guest. Obstacles is the only place that decides it.
type Fit struct {
	Host       string
	Server     bool
	Service    Service
	Has, Needs Resources
	// UsedMiB and UsedCPUs are what the other guests take of Has.
	UsedMiB, UsedCPUs int
	// Partner names a partner of the guest that is on the host, or is "". KeepApart forbids sharing a host with it.
	Partner   string
	KeepApart bool
	// Missing is Lack.Missing of the host's report.
	Missing string
	// Redefined is true for a move of an instance that has an earlier definition. Needs.Named and Missing describe the
	// latest definition, so they do not apply.
	Redefined bool
}

// Obstacles is a set of reasons why a host cannot run a guest.
type Obstacles uint

// The obstacles, most fundamental first.
const (
	NoServer Obstacles = 1 << iota
	NoMember
	OtherHypervisor
	NotOffered // the host's configuration lacks a device or a network
	OutOfService
	PartnerThere
	NoMemory
	NoCPUs
	Lacking // see Lack.Missing

	AnyObstacle = Lacking<<1 - 1
	// OtherKind holds the obstacles of a host that can run no guest of this hypervisor.
	OtherKind = NoServer | NoMember | OtherHypervisor
	// ByDesign holds the obstacles that remain if the host is in service, intact and empty.
	ByDesign = OtherKind | NotOffered
	// AgainstReplica holds the obstacles that make a replica of the guest's disks on the host useless.
	AgainstReplica = OtherKind | PartnerThere
	// AgainstStart holds the obstacles that forbid a start. A guest that would stay down is tried despite a report.
	AgainstStart = AnyObstacle &^ Lacking
)

// Obstacles returns what keeps the host from running the guest.
func (f Fit) Obstacles() (set Obstacles) {
	if !f.Server {
		return NoServer
	}
	add := func(o Obstacles, applies bool) {
		if applies {
			set |= o
		}
	}
	add(NoMember, f.Service == Removed)
	add(OtherHypervisor, f.Has.Hypervisor != f.Needs.Hypervisor)
	add(NotOffered, !f.Redefined && len(f.notOffered()) > 0)
	add(OutOfService, f.Service != InService && f.Service != Removed)
	add(PartnerThere, f.KeepApart && f.Partner != "")
	add(NoMemory, f.Has.MemoryMiB > 0 && f.Has.MemoryMiB-f.UsedMiB < f.Needs.MemoryMiB)
	add(NoCPUs, f.Needs.CPUs > 0 && f.Has.CPUs-f.UsedCPUs < f.Needs.CPUs)
	add(Lacking, !f.Redefined && f.Missing != "")
	return set
}

// Blocked reports whether the host has one of the obstacles in set.
func (f Fit) Blocked(set Obstacles) bool { return f.Obstacles()&set != 0 }

// Reasons explains those of the host's obstacles that are in set.
func (f Fit) Reasons(set Obstacles) (list []Reason) {
	set &= f.Obstacles()
	for o := NoServer; o <= set; o <<= 1 {
		if set&o != 0 {
			list = append(list, f.explain(o))
		}
	}
	return list
}

const partnerThere = "anti-affinity"

func (f Fit) explain(o Obstacles) Reason {
	switch o {
	case NoServer:
		return Reason{Name: "not-in-service", Text: "a witness runs no guests"}
	case NoMember:
		return Reason{Name: "not-in-service", Text: "removed from the site"}
	case OtherHypervisor:
		return Reason{Name: "wrong-hypervisor", Text: fmt.Sprintf("the host runs %s, but the guest needs %s",
			HypervisorName(f.Has.Hypervisor), HypervisorName(f.Needs.Hypervisor))}
	case NotOffered:
		return Reason{Name: "missing-prerequisite", Help: "add it to hosts[].devices or hosts[].networks",
			Text: "the host lacks " + strings.ReplaceAll(strings.Join(f.notOffered(), " and "), ":", " ")}
	case OutOfService:
		return Reason{Name: "not-in-service", Text: "out of service", Help: "run `bumpless host resume " + f.Host + "`"}
	case PartnerThere:
		return Reason{Name: partnerThere, Text: "its partner " + f.Partner + " runs there",
			Help: "add a server, or set automation.share_host to maintenance"}
	case NoMemory:
		return Reason{Name: "insufficient-resources", Help: "move or stop another guest of that host",
			Text: fmt.Sprintf("%d MiB free, %d MiB needed", f.Has.MemoryMiB-f.UsedMiB, f.Needs.MemoryMiB)}
	case NoCPUs:
		return Reason{Name: "insufficient-resources",
			Text: fmt.Sprintf("%d guest CPUs free, %d needed", f.Has.CPUs-f.UsedCPUs, f.Needs.CPUs),
			Help: "add CPUs to hosts[].guest_cpus, or move or stop another guest of that host"}
	}
	return Reason{Name: "missing-prerequisite", Text: f.Missing}
}

func (f Fit) notOffered() (names []string) {
	for need := range strings.FieldsSeq(f.Needs.Named) {
		if !slices.Contains(strings.Fields(f.Has.Named), need) {
			names = append(names, need)
		}
	}
	return names
}

// fit returns the facts about a move of the guest to the host, or about a start if the guest has no host.
func (p pair) fit() Fit {
	g, h := p.g, p.h
	f := Fit{
		Host: h.Name, Server: h.Server, Service: h.Service,
		Has:     Resources{h.Hypervisor, h.MemoryMiB, h.CPUs, h.Offers},
		Needs:   Resources{g.Hypervisor, g.MemoryMiB, g.OwnCPUs, g.Needs},
		UsedMiB: h.usedMiB, UsedCPUs: h.ownCPUs, KeepApart: p.KeepApart,
		Missing: g.Lacks[h.Name].Missing, Redefined: g.Redefined && p.runs(),
	}
	if known := p.guests[g.Name]; known != nil && known.isOn(h.Name) {
		f.UsedMiB, f.UsedCPUs = f.UsedMiB-known.MemoryMiB, f.UsedCPUs-known.OwnCPUs
	}
	if partner := p.partner(); partner != nil {
		f.Partner = partner.Name
	}
	return f
}

// excluding returns the obstacles that exclude a host as the guest's destination.
func (p pair) excluding() Obstacles {
	if p.runs() {
		return AnyObstacle
	}
	return AgainstStart
}

// eligible reports whether the planner may choose the host as the guest's destination.
func (p pair) eligible() bool { return !p.blocked(hostRules) && !p.fit().Blocked(p.excluding()) }

// exclusions returns why the host is not eligible.
func (p pair) exclusions() []Reason {
	if p.h.Name == p.g.Owner {
		return p.reasons(hostRules)
	}
	const first = ByDesign | OutOfService
	f := p.fit()
	if !f.Server { // the planner does not know whether a witness is reachable or healthy
		return f.Reasons(NoServer)
	}
	return slices.Concat(f.Reasons(first), p.reasons(hostRules), f.Reasons(p.excluding()&^first))
}

// refuses returns the reason why the host would refuse the move, or "" if no reason is known. The reason may end at any
// moment. So if the guest must leave its host, such a destination only gets a higher cost. For a move that merely
// improves the placement, the destination is excluded.
func (p pair) refuses() string {
	if l := p.g.Lacks[p.h.Name]; l.From == p.g.Owner {
		return l.Refusal
	}
	return ""
}
