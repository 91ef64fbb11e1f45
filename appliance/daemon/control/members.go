package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster"
	"bumpless/appliance/daemon/instances"
	"bumpless/appliance/host/lan"
	"bumpless/ha/raftlog"
	"bumpless/ha/replicated"
)

// Init implements api.Backend.
func (b *Backend) Init(ctx context.Context, _ api.Caller, r api.InitRequest) (api.Accepted, error) {
	begin, done := b.Raft.Begin, "the site's log begins on host "+b.Self+"; the other hosts take part by themselves"
	if r.Recover {
		begin, done = b.Raft.Recover, "the site goes on with the log of host "+b.Self+"; the other hosts take part with new ones. What only they had is lost"
	}
	if r.DryRun {
		done = "nothing is against it: " + done
	}
	for _, host := range r.Absent {
		if !slices.Contains(b.Cluster.Others(), host) {
			return api.Accepted{}, &api.Refusal{Code: string(replicated.Unknown), Text: fmt.Sprintf("--absent %s: no other host has that name; there are %s", host, strings.Join(b.Cluster.Others(), ", "))}
		}
	}
	unheard, err := begin(ctx, raftlog.BeginOptions{Absent: r.Absent, DryRun: r.DryRun})
	var refused *raftlog.Refusal
	if errors.As(err, &refused) {
		return api.Accepted{}, &api.Refusal{Code: "membership", Text: refused.Text}
	}
	if err != nil {
		return api.Accepted{}, err
	}
	if len(unheard) > 0 || r.Recover {
		done += fmt.Sprintf(". No guest is started before the waiting period of %v is over", b.Timing.FailoverDelay().Round(time.Second))
	}
	return api.Accepted{Text: done}, nil
}

// Member implements api.Backend.
func (b *Backend) Member(ctx context.Context, by api.Caller, r api.MemberRequest) (api.Accepted, error) {
	c := replicated.Command{Version: replicated.CommandVersion, By: order(by)}
	text := ""
	switch r.Change {
	case api.AddMember:
		add, err := b.hostOfFile(r.Host)
		if err != nil {
			return api.Accepted{}, err
		}
		c.AddHost, text = add, "host "+r.Host+" may take part: start its daemon, with a certificate and the site file"
	case api.RemoveMember:
		if err := b.Raft.MayLeave(r.Host); err != nil { // as the leader will say
			return api.Accepted{}, &api.Refusal{Code: string(replicated.NoQuorum), Text: err.Error()}
		}
		c.RemoveHost, text = &replicated.RemoveHost{Host: r.Host, Reason: r.Reason}, "host "+r.Host+" has no vote and gets no lease, until `bumpless host add "+r.Host+"`"
	case api.ReplaceMember:
		if err := b.switchedOff(ctx, r.Host); err != nil {
			return api.Accepted{}, err
		}
		c.ReplaceHost = &replicated.ReplaceHost{Host: r.Host, Members: b.Raft.Members(r.Host), Reason: r.Reason}
		text = "the old machine of host " + r.Host + " is given up: start the daemon of the new one, with a certificate of its own and the site file"
	default:
		return api.Accepted{}, &api.Refusal{Code: string(replicated.Malformed), Text: fmt.Sprintf("%.60q is no change of a host: want %s, %s or %s", r.Change, api.AddMember, api.RemoveMember, api.ReplaceMember)}
	}
	state, err := b.Cluster.StateForOrder(ctx)
	if err != nil {
		return api.Accepted{}, err
	}
	if refused := replicated.Check(state, c).Err(); refused != nil {
		return api.Accepted{}, cluster.Refusal(refused)
	}
	if r.DryRun {
		return api.Accepted{Text: "nothing is against it: " + text}, nil
	}
	return api.Accepted{Text: text}, b.Cluster.Order(ctx, c)
}

// switchedOff refuses to give up a machine that answers.
func (b *Backend) switchedOff(ctx context.Context, host string) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if _, err := b.Cluster.Peer(host).Status(ctx); err == nil || host == b.Self {
		return &api.Refusal{Code: "membership", Text: fmt.Sprintf("the machine of host %s answers: `bumpless drain %s`, then switch it off", host, host)}
	}
	return nil
}

// hostOfFile reads the site file again: a host that is added stands in it since a moment ago.
func (b *Backend) hostOfFile(name string) (*replicated.AddHost, error) {
	site, err := config.Load(b.SiteFile)
	if err != nil {
		return nil, &api.Refusal{Code: "membership", Text: err.Error()}
	}
	h, ok := site.Host(name)
	if !ok {
		var names []string
		for _, h := range site.Hosts {
			names = append(names, h.Name)
		}
		return nil, &api.Refusal{Code: "membership", Text: fmt.Sprintf("the site file %s of host %s names no host %s, but %s: add it there first", b.SiteFile, b.Self, name, strings.Join(names, ", "))}
	}
	return &replicated.AddHost{HostSpec: replicated.HostSpec{Name: h.Name, Role: replicated.Role(h.Role), MemoryMiB: h.MemoryForGuestsMiB, Hypervisor: instances.LogName(h.Hypervisor)},
		LogAddresses: lan.WithPort(h.ControlAddresses(), h.RaftPort), APIAddresses: lan.WithPort(h.ControlAddresses(), h.APIPort)}, nil
}
