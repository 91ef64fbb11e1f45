package replicated

import (
	"maps"

	"bumpless/ha/plan"
)

// MaxLackText is the maximum size of each text of a plan.Lack, in bytes.
const MaxLackText = 512

// ReportLack is a server's report of why it cannot take a guest. An empty Lack withdraws the report.
type ReportLack struct {
	Host  string `json:"host"`
	Guest string `json:"guest"`
	plan.Lack
}

func (s *State) reportLack(c ReportLack, _ Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	switch {
	case !ok:
		return UnknownGuest(c.Guest)
	case !s.IsMember(c.Host):
		return UnknownHost(c.Host)
	}
	was, lacks := g.Lacks[c.Host], map[string]plan.Lack{}
	maps.Copy(lacks, g.Lacks)
	lacks[c.Host] = c.Lack
	maps.DeleteFunc(lacks, func(host string, l plan.Lack) bool { return l == plan.Lack{} || !s.IsMember(host) })
	if g.Lacks = lacks; len(lacks) == 0 {
		g.Lacks = nil
	}
	repaired := was.Missing != "" && c.Missing == ""
	if repaired {
		failed := g.StartFailedOn
		g.StartFailedOn = nil
		for _, host := range failed {
			if host != c.Host {
				g.StartFailedOn = append(g.StartFailedOn, host)
			}
		}
	}
	if repaired || was.Refusal != "" && c.Refusal == "" {
		s.Generation++ // a refused move may succeed now
	}
	s.Guests[c.Guest] = g
	return nil
}

// Fit returns the facts that decide whether the host can start g. g may differ from the guest's entry in s.
func (s *State) Fit(host string, g Guest) plan.Fit { return s.fit(host, g, false) }

// fit is like Fit. If settled is true, a guest that is being moved counts only on its source.
func (s *State) fit(host string, g Guest, settled bool) plan.Fit {
	h := s.Hosts[host]
	f := plan.Fit{
		Host: host, Server: h.Role == Server, Service: h.Service,
		Has:       plan.Resources{Hypervisor: h.Hypervisor, MemoryMiB: h.MemoryMiB, CPUs: h.CPUs, Named: h.Offers},
		Needs:     g.Resources(),
		KeepApart: s.Config.KeepApart, Missing: g.Lacks[host].Missing,
	}
	for name, other := range s.Guests {
		_, there := other.MayRun[host]
		if settled {
			there = other.Owner == host
		}
		if !there || name == g.Name {
			continue
		}
		f.UsedMiB, f.UsedCPUs = f.UsedMiB+other.HoldsMiB(), f.UsedCPUs+other.OwnCPUs
		if g.Group != "" && other.Group == g.Group && (f.Partner == "" || name < f.Partner) {
			f.Partner = name
		}
	}
	return f
}

// Resources returns what the guest needs of its host.
func (g GuestSpec) Resources() plan.Resources {
	return plan.Resources{Hypervisor: g.Hypervisor, MemoryMiB: g.MemoryMiB, CPUs: g.OwnCPUs, Named: g.Needs}
}

// moveFit is like Fit for a move of the running instance of g.
func (s *State) moveFit(host string, g Guest) plan.Fit {
	f := s.Fit(host, g)
	f.Needs.MemoryMiB, f.Redefined = g.HoldsMiB(), g.Running != ""
	return f
}

// canTake is like Unfit, and also refuses an unknown host.
func (s *State) canTake(g Guest, f plan.Fit, set plan.Obstacles) *Refusal {
	if _, known := s.Hosts[f.Host]; !known {
		return UnknownHost(f.Host)
	}
	return Unfit(g.Name, f, set)
}

// Unfit returns the refusal for the first of f's obstacles that is in set, or nil if there is none.
func Unfit(guest string, f plan.Fit, set plan.Obstacles) *Refusal {
	reasons := f.Reasons(set)
	if len(reasons) == 0 {
		return nil
	}
	return refuse(Code(reasons[0].Name), "host %s cannot run guest %s: %s", f.Host, guest, reasons[0])
}
