package annunciator

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// site is a healthy site with the servers a and b and the witness w. The redundant guests main1 and main2 run on a and
// b, and the guest named gateway runs on a.
type site struct{ Inputs }

var hosts = []string{"a", "b", "w"}

func newSite() *site {
	s := &site{Inputs{
		NowMs:       1_000_000_000,
		Reports:     map[string]api.AgedReport{},
		Voters:      map[string]bool{"a": true, "b": true, "w": true},
		State:       replicated.NewState(),
		PathTimeout: 10 * time.Second,
	}}
	for _, from := range hosts {
		s.State.Hosts[from] = replicated.Host{Name: from, Role: replicated.Server, Service: plan.InService}
		r := api.HostReport{Leader: "a"}
		for _, to := range hosts {
			for _, lan := range []string{"lan-a", "lan-b"} {
				if to != from {
					r.Paths = append(r.Paths, api.PathReport{To: to, LAN: lan, Up: true, For: time.Hour})
				}
			}
		}
		s.Reports[from] = api.AgedReport{HostReport: r}
	}
	s.State.Hosts["w"] = replicated.Host{Name: "w", Role: replicated.Witness, Service: plan.InService}
	s.place("main1", "bay", "a")
	s.place("main2", "bay", "b")
	s.place("gateway", "", "a")
	return s
}

func (s *site) place(guest, group, host string) {
	s.State.Guests[guest] = replicated.Guest{GuestSpec: replicated.GuestSpec{Name: guest, Group: group}, Owner: host}
}

// setPath changes what the host named from reports about one of its network paths.
func (s *site) setPath(from, to, lan string, up bool, seconds time.Duration) {
	paths := s.Reports[from].Paths
	i := slices.IndexFunc(paths, func(p api.PathReport) bool { return p.To == to && p.LAN == lan })
	paths[i].Up, paths[i].For, paths[i].SinceMs = up, seconds*time.Second, int64(from[0])
}

// cut takes a network path between two hosts down in both directions.
func (s *site) cut(one, other, lan string, seconds time.Duration) {
	s.setPath(one, other, lan, false, seconds)
	s.setPath(other, one, lan, false, seconds)
}

// kill simulates a host that has stopped answering.
func (s *site) kill(host string, seconds time.Duration) {
	s.Reports[host] = api.AgedReport{HostReport: s.Reports[host].HostReport, Age: seconds * time.Second}
	for _, from := range hosts {
		if from != host {
			s.setPath(from, host, "lan-a", false, seconds)
			s.setPath(from, host, "lan-b", false, seconds)
		}
	}
}

func (s *site) drain(host string) {
	h := s.State.Hosts[host]
	h.Service = plan.Maintenance
	s.State.Hosts[host] = h
}

// raise adds an alarm to the reports of the hosts in by, which is a string of their names.
func (s *site) raise(by string, id api.AlarmKind, subject api.Subject) {
	for _, host := range by {
		r, a := s.Reports[string(host)], api.NewAlarm(id, subject, "")
		a.SinceMs = s.NowMs + int64(host)
		r.Alarms = append(r.Alarms, a)
		s.Reports[string(host)] = r
	}
}

func (s *site) clear(host string) {
	r := s.Reports[host]
	r.Alarms = nil
	s.Reports[host] = r
}

func (s *site) apply(t *testing.T, c replicated.Command) {
	t.Helper()
	c.By = replicated.Requester{Name: "olga", AtMs: s.NowMs}
	var r replicated.Result
	if s.State, r = replicated.Apply(s.State, c); !r.OK() {
		t.Fatal(r.Text)
	}
}

// markAll applies a user's mark, such as acknowledged or shelved, to every alarm. Alarms are shelved for one hour.
func (s *site) markAll(t *testing.T, action replicated.AlarmAction) {
	t.Helper()
	c := replicated.HandleAlarms{Action: action, ForMs: time.Hour.Milliseconds(), Reason: "known"}
	for _, e := range List(s.Inputs) {
		c.Alarms = append(c.Alarms, replicated.HandledAlarm{Key: e.Key(), Occurrence: e.Occurrence})
	}
	s.apply(t, replicated.Command{HandleAlarms: &c})
}

// want checks the alarms that are not hidden.
func (s *site) want(t *testing.T, when, want string) {
	t.Helper()
	var list []string
	for _, e := range List(s.Inputs) {
		text := fmt.Sprint(e.Priority, " ", e.Key())
		for i, set := range []bool{e.Unknown, e.Acknowledged != nil, e.Shelved != nil} {
			if set {
				text += []string{" unknown", " acknowledged", " shelved"}[i]
			}
		}
		if e.HiddenBy == "" {
			list = append(list, text)
		}
	}
	if got := strings.Join(list, ", "); got != want {
		t.Errorf("%s: List() = %q; want %q", when, got, want)
	}
}

var (
	bay     = api.Subject{Group: "bay"}
	main1   = api.Subject{Guest: "main1"}
	main2   = api.Subject{Guest: "main2"}
	gateway = api.Subject{Guest: "gateway"}
	bridgeA = api.Subject{Host: "a", Component: "br0"}
)

func TestOneCauseGivesOneAlarm(t *testing.T) {
	for _, tt := range []struct {
		name  string
		fault func(*site)
		want  string
	}{
		{"healthy", func(*site) {}, ""},
		{"a daemon restarts", func(s *site) { s.kill("b", 9) }, ""},
		{"a server is dead", func(s *site) {
			s.kill("b", 11)
			s.raise("aw", api.AlarmGuestUnknown, main2)
			s.raise("aw", api.AlarmGroupOneLeft, bay)
			s.raise("aw", api.AlarmFenceUnusable, api.Subject{Host: "b"})
			s.raise("a", api.AlarmReplicaBehind, api.Subject{Host: "b", Guest: "gateway"})
			s.raise("a", api.AlarmNoReplica, gateway)
		}, "high host.unreachable b"},
		{"its guest runs nowhere", func(s *site) {
			s.kill("a", 11)
			s.place("gateway", "", "")
			s.raise("bw", api.AlarmGuestDown, gateway)
		}, "urgent host.unreachable a"},
		{"a fault on the other server stays", func(s *site) {
			s.kill("b", 11)
			s.raise("a", api.AlarmGuestSilent, main1)
			s.raise("aw", api.AlarmGroupUnprotected, bay)
		}, "urgent group.unprotected bay, urgent guest.silent main1, high host.unreachable b"},
		{"the witness explains no replica", func(s *site) {
			s.kill("w", 11)
			s.raise("a", api.AlarmNoReplica, gateway)
		}, "high host.unreachable w, high replica.none gateway"},
		{"a host without a vote is off", func(s *site) { s.kill("b", 11); s.Voters["b"] = false }, ""},
		{"a host has just returned", func(s *site) {
			s.kill("b", 60)
			s.Reports["b"] = api.AgedReport{HostReport: s.Reports["b"].HostReport}
			for i := range s.Reports["b"].Paths {
				s.Reports["b"].Paths[i].For = time.Second
			}
		}, ""},
		{"maintenance", func(s *site) {
			s.drain("b")
			s.place("main2", "bay", "a")
			s.raise("b", api.AlarmID("hardware.nvme_damage"), api.Subject{Host: "b", Component: "nvme0"})
			s.raise("b", api.AlarmBridgeDisconnected, api.Subject{Host: "b", Component: "br0"})
			s.kill("b", 600)
		}, "low host.unreachable b"},
		{"maintenance with both partners on one server", func(s *site) {
			s.drain("b")
			s.place("main2", "bay", "a")
			s.raise("aw", api.AlarmGroupSharesHost, bay)
			s.raise("a", api.AlarmNoReplica, gateway)
			s.kill("b", 600)
		}, "high group.shares-host bay"},
		{"the witness fails meanwhile", func(s *site) {
			s.drain("b")
			s.raise("ab", api.AlarmGroupSharesHost, bay)
			s.raise("a", api.AlarmNoReplica, gateway)
			s.kill("w", 11)
		}, "high group.shares-host bay, high host.unreachable w"},
		{"a cable", func(s *site) { s.cut("a", "b", "lan-b", 11); s.cut("b", "w", "lan-b", 11) },
			"high lan.path-lost b/lan-b"},
		{"one path times out first", func(s *site) { s.cut("a", "b", "lan-b", 11); s.cut("b", "w", "lan-b", 9) },
			"high lan.path-lost b/lan-b"},
		{"its port reports the cable", func(s *site) {
			s.cut("a", "b", "lan-b", 11)
			s.cut("b", "w", "lan-b", 11)
			s.raise("b", api.AlarmID("hardware.lan_link"), api.Subject{Host: "b", Component: "eth1"})
		}, "high hardware.lan_link b/eth1"},
		{"one path", func(s *site) { s.cut("w", "b", "lan-a", 11) }, "high lan.path-lost b/lan-a"},
		{"one direction", func(s *site) { s.setPath("w", "b", "lan-a", false, 11) }, "high lan.path-lost b/lan-a"},
		{"a switch", func(s *site) {
			for i, host := range hosts {
				s.cut(host, hosts[(i+1)%3], "lan-a", 11)
				s.raise(host, api.AlarmID("hardware.lan_link"), api.Subject{Host: host, Component: "eth0"})
			}
		}, "high lan.lost lan-a"},
		{"a bridge", func(s *site) {
			s.raise("a", api.AlarmBridgeDisconnected, bridgeA)
			s.raise("a", api.AlarmGuestNotOnBus, main1)
			s.raise("abw", api.AlarmGuestSilent, main1)
			s.raise("abw", api.AlarmGroupOneLeft, bay)
		}, "urgent bridge.disconnected a/br0"},
		{"a guest with a partner is cut off", func(s *site) { s.raise("a", api.AlarmGuestNotOnBus, main1) },
			"high guest.not-on-bus main1"},
		{"a guest without one", func(s *site) { s.raise("a", api.AlarmGuestNotOnBus, gateway) },
			"urgent guest.not-on-bus gateway"},
		{"one host has no leader", func(s *site) {
			s.raise("b", api.AlarmNoLeader, api.Subject{})
			s.raise("b", api.AlarmRaftWaiting, api.Subject{Host: "b"})
		}, "high raft.waiting b"},
		{"no host has a leader", func(s *site) {
			for _, host := range hosts {
				s.Reports[host] = api.AgedReport{}
				s.raise(host, api.AlarmNoLeader, api.Subject{})
				s.raise(host, api.AlarmRaftWaiting, api.Subject{Host: host})
				s.raise(host, api.AlarmNoLease, api.Subject{Host: host})
			}
		}, "urgent site.no-leader"},
	} {
		s := newSite()
		tt.fault(s)
		s.want(t, tt.name, tt.want)
	}
}

func TestLastReportOfUnreachableHostBecomesUnknown(t *testing.T) {
	s := newSite()
	s.raise("a", api.AlarmBridgeDisconnected, bridgeA)
	s.raise("a", api.AlarmGuestOldSettings, gateway)
	s.raise("a", api.AlarmStreamLate, main2) // the other hosts' reports contradict this alarm
	s.kill("a", 11)
	s.want(t, "a is dead", "urgent bridge.disconnected a/br0 unknown, high host.unreachable a, "+
		"low config.restart-pending gateway/hardware unknown")
	s.place("gateway", "", "b")
	s.want(t, "its guest has failed over", "urgent bridge.disconnected a/br0 unknown, high host.unreachable a")
}

func TestMarkIsForOneOccurrence(t *testing.T) {
	s := newSite()
	s.raise("abw", api.AlarmStreamLate, main1)
	s.markAll(t, replicated.Acknowledge)
	s.want(t, "after ack", "high stream.late main1 acknowledged")
	s.clear("a")
	s.want(t, "one reporter is gone", "high stream.late main1 acknowledged")
	s.Reports["b"].Alarms[0].Priority = api.PriorityUrgent
	s.want(t, "more pressing", "urgent stream.late main1")

	s.clear("b")
	s.clear("w")
	s.NowMs += 1000
	s.raise("abw", api.AlarmStreamLate, main1)
	s.want(t, "the next occurrence", "high stream.late main1")

	s.raise("a", api.AlarmGroupUnprotected, bay)
	s.markAll(t, replicated.Shelve)
	s.want(t, "after shelve", "urgent group.unprotected bay, high stream.late main1 shelved")
	for _, step := range []time.Duration{time.Hour, -2 * time.Hour} {
		s.NowMs += step.Milliseconds()
		s.want(t, fmt.Sprint("after ", step), "urgent group.unprotected bay, high stream.late main1")
	}
}

func TestLatchedAlarmStandsUntilAcknowledged(t *testing.T) {
	s := newSite()
	latch := replicated.Command{LatchAlarm: &replicated.LatchAlarm{
		Key:  replicated.AlarmKey{ID: string(api.AlarmGuestRunsTwice), Guest: "main1"},
		AtMs: 1,
	}}
	s.apply(t, latch)
	s.want(t, "the condition is over", "urgent guest.runs-twice main1")
	s.markAll(t, replicated.Acknowledge)
	s.want(t, "after ack", "")

	latch.LatchAlarm.AtMs++
	s.apply(t, latch)
	s.raise("a", api.AlarmGuestRunsTwice, main1)
	s.markAll(t, replicated.Acknowledge)
	s.want(t, "the condition lasts", "urgent guest.runs-twice main1 acknowledged")
	s.clear("a")
	s.want(t, "it is over", "")
}

func TestContactsAreReportedOnce(t *testing.T) {
	s := newSite()
	for _, step := range []struct {
		change func()
		want   []replicated.ReportContact
	}{
		{func() { s.kill("w", 9) }, nil},
		{func() { s.kill("w", 11) }, []replicated.ReportContact{{Host: "w", Unreachable: true}}},
		{func() {}, nil},
		{func() { s.Reports = newSite().Reports }, []replicated.ReportContact{{Host: "w"}}},
		{func() { s.Reports["w"] = api.AgedReport{HostReport: api.HostReport{Boot: "2"}} },
			[]replicated.ReportContact{{Host: "w", Boot: "2"}}},
		{func() {}, nil},
	} {
		step.change()
		got := Contacts(s.Inputs)
		if !slices.Equal(got, step.want) {
			t.Fatalf("Contacts() = %v; want %v", got, step.want)
		}
		for _, c := range got {
			s.apply(t, replicated.Command{ReportContact: &c})
		}
	}
}

func TestCatalogueIsConsistent(t *testing.T) {
	var reaches func(from, to api.AlarmID, depth int) bool
	reaches = func(from, to api.AlarmID, depth int) bool {
		return depth > 0 && slices.ContainsFunc(from.Type().HiddenBy, func(id api.AlarmID) bool {
			return id == to || reaches(id, to, depth-1)
		})
	}
	seen := map[api.AlarmID]bool{}
	for _, k := range api.AlarmCatalogue {
		switch {
		case seen[k.ID] || k.Title == "" || k.Consequence == "" || k.Remedy == "":
			t.Errorf("%s is defined twice, or lacks a text", k.ID)
		case k.Essential && len(k.HiddenBy) > 0, reaches(k.ID, k.ID, 8):
			t.Errorf("%s is hidden although it is essential, or hides itself", k.ID)
		case slices.ContainsFunc(k.HiddenBy, func(id api.AlarmID) bool { return id.Type().Title == "" }):
			t.Errorf("%s is hidden by %v, which has an unknown id", k.ID, k.HiddenBy)
		}
		seen[k.ID] = true
	}
}

func TestAlarmsAgreeWithTheGroups(t *testing.T) {
	guest, bay := api.Subject{Guest: "main1"}, api.Subject{Group: "bay"}
	for id, subject := range map[api.AlarmID]api.Subject{
		api.AlarmGuestSilent: guest, api.AlarmGuestDown: guest, api.AlarmStreamLate: guest, api.AlarmGroupOneLeft: bay,
	} {
		for able, state := range map[int]api.GroupState{1: api.GroupDegraded, 2: api.GroupProtected} {
			s := newSite()
			s.raise("w", id, subject)
			s.Groups = []api.GroupStatus{{Name: "bay", State: state, Able: able, Members: 2}}
			s.Able = map[string]bool{"main1": able == 2, "main2": true}
			if got := List(s.Inputs); len(got) != 1 || got[0].Clearing != (able == 2) {
				t.Errorf("%s while the bay is %s: List() = %+v; want it clearing only if protected", id, state, got)
			}
		}
	}
}

func TestAlarmIsClearingOnlyIfNoHostReportsItsCondition(t *testing.T) {
	s := newSite()
	s.raise("ab", api.AlarmGuestSilent, api.Subject{Guest: "main1"})
	for _, host := range []string{"a", "b"} {
		s.Reports[host].Alarms[0].Clearing = true
		if got := List(s.Inputs); len(got) != 1 || got[0].Clearing != (host == "b") {
			t.Errorf("after the condition has ended on host %s: List() = %+v", host, got)
		}
	}
}

func TestConsequencesOfAMissingLeaderStayHiddenJustAfterAnElection(t *testing.T) {
	s := newSite()
	s.raise("b", api.AlarmNoLeader, api.Subject{})
	s.raise("b", api.AlarmRaftWaiting, api.Subject{Host: "b"})
	s.raise("b", api.AlarmNoLease, api.Subject{Host: "b"})
	s.raise("b", api.AlarmRaftDisk, api.Subject{Host: "b"})
	for elected, want := range map[bool]int{true: 1, false: 3} {
		s.JustElected = elected
		shown := slices.DeleteFunc(List(s.Inputs), func(e Entry) bool { return e.HiddenBy != "" })
		if len(shown) != want {
			t.Errorf("JustElected = %v: the alarms %+v are shown; want %d", elected, shown, want)
		}
	}
}

func TestAnOlderReportDoesNotChangeAnAlarmFromTheClusterState(t *testing.T) {
	for _, tt := range []struct{ own, leader, want string }{
		{"2 hosts", "a", "2 hosts"},
		{"", "a", ""},
		{"", "", "1 host"}, // without a leader, this host's state may be the older state
	} {
		s := newSite()
		s.Self = "b"
		s.raise("a", api.AlarmSiteIncomplete, api.Subject{})
		s.Reports["a"].Alarms[0].Text = "1 host"
		own := s.Reports["b"]
		if own.Leader = tt.leader; tt.own != "" {
			own.Alarms = []api.Alarm{api.NewAlarm(api.AlarmSiteIncomplete, api.Subject{}, tt.own)}
		}
		s.Reports["b"] = own
		got := ""
		for _, e := range List(s.Inputs) {
			got += e.Text
		}
		if got != tt.want {
			t.Errorf("own text %q, leader %q: List() has the text %q; want %q", tt.own, tt.leader, got, tt.want)
		}
	}
}

func TestCausesOfOneAlarmAreIndependent(t *testing.T) {
	for _, c := range api.AlarmCauses {
		subject, start := api.Subject{Host: "a"}, time.Unix(1, 0)
		own, others := api.NewAlarm(c, subject, "own"), []api.Alarm{api.NewAlarm(c.ID, subject, "")}
		for _, other := range api.AlarmCauses {
			if other.ID == c.ID && other != c {
				others = append(others, api.NewAlarm(other, subject, ""))
			}
		}
		d := Delays{}.Update(start, append(others, own))
		raised := func(after time.Duration, conditions ...api.Alarm) bool {
			return slices.ContainsFunc(d.Update(start.Add(after), conditions).Alarms(), func(a api.Alarm) bool {
				return a.Is(c) && a.Priority == c.Priority && a.Text == "own" && !a.Clearing
			})
		}
		if !raised(c.On, append(others, own)...) || !raised(c.On, own) || c.On > 0 && raised(c.On-1, own) {
			t.Errorf("%+v is not raised by itself, with its own priority and delay", c)
		}
		if kind := c.ID.Type(); kind.Latched && c.Priority != kind.Priority {
			t.Errorf("%+v would lose its priority, which the cluster state does not store", c)
		}
	}
}

func TestAlarmsSpeakToOperators(t *testing.T) {
	internal := regexp.MustCompile(`(?i)\blease|log entr|raft log`)
	for _, k := range api.AlarmCatalogue {
		if word := internal.FindString(fmt.Sprintln(k.ID, k.Title, k.Consequence, k.Remedy)); word != "" {
			t.Errorf("%s mentions %q", k.ID, word)
		}
	}
	for text, want := range map[string]string{
		"cannot send: dial tcp 10.0.0.1:514: connect: connection refused": "cannot send: 10.0.0.1:514: connection refused",
		"read udp 10.0.0.2:40001->10.0.0.1:162: i/o timeout":              "10.0.0.1:162: no answer in time",
		"cannot write: context deadline exceeded":                         "cannot write: no answer in time",
	} {
		if got := api.NewAlarm(api.AlarmFrontendFailed, api.Subject{}, text).Text; got != want {
			t.Errorf("NewAlarm(%q) has the text %q; want %q", text, got, want)
		}
	}
}
