package siteconfig

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/identity/pki"
	"bumpless/ha/replicated"
)

// leader is a Raft log with a leader.
type leader struct{ Raft }

func (leader) Leader() string { return "witness" }

// keepSealed runs KeepSealed for longer than alarmAfter. It returns the state then, and whether the alarm stands.
func (h *host) keepSealed(s *Store, state replicated.State) (_ replicated.State, alarm bool) {
	ctx, cancel := context.WithTimeout(h.t.Context(), 2*alarmAfter)
	defer cancel()
	s.KeepSealed(ctx, leader{}, func(_ context.Context, c replicated.Command) error {
		state = h.apply(state, c.SetConfig)
		s.Follow(state)
		return nil
	})
	return state, slices.Contains(h.flush(s), api.AlarmConfigUnsigned)
}

func (h *host) revoke(name string) {
	serial, err := pki.SerialOf(h.keys[name].Files.Cert)
	must(h.t, err)
	h.keys["host-a"].Follow(replicated.State{Revocations: replicated.Revocations{{Serial: serial, RetiredAtMs: 1}}})
}

// evil changes the settings and a guest.
func (h *host) evil(state replicated.State) *replicated.SetConfig {
	old, next := h.edited(state, "margin_ms: 30", "margin_ms: 66")
	next.Guests[0].Kernel, next.Guests[0].Initrd = "/evil", "/evil"
	return Command(old, next)
}

func changeGuest(state replicated.State, change func(*replicated.Guest)) replicated.State {
	state = state.Clone()
	g := state.Guests["main1"]
	change(&g)
	state.Guests["main1"] = g
	return state
}

// A leader can install a snapshot, so each attack returns a whole state. old is an earlier state with a valid seal.
var attacks = map[string]func(h *host, old, now replicated.State) replicated.State{
	"no new seal": func(h *host, _, now replicated.State) replicated.State { return h.apply(now, h.evil(now)) },
	"signed by the witness": func(h *host, _, now replicated.State) replicated.State {
		return h.apply(now, h.signed("witness", now, h.evil(now)))
	},
	"signed by a witness that calls itself a server": func(h *host, _, now replicated.State) replicated.State {
		c := h.evil(now)
		c.Settings, c.Hosts[2].Role = strings.Replace(c.Settings, "role: witness", "role: server", 1), replicated.Server
		return h.apply(now, h.signed("witness", now, c))
	},
	"signed by a replaced server": func(h *host, _, now replicated.State) replicated.State {
		h.revoke("host-b")
		return h.commit(now, h.evil(now))
	},
	"signed under another CA": func(h *host, _, now replicated.State) replicated.State {
		other := *h
		other.newCA(h.t.TempDir())
		return other.commit(now, h.evil(now))
	},
	"signed for another site": func(h *host, _, now replicated.State) replicated.State {
		other := *h
		other.site.Site = "other"
		return other.commit(now, h.evil(now))
	},
	"settings in a snapshot": func(_ *host, _, now replicated.State) replicated.State {
		now.Config.Settings = strings.Replace(now.Config.Settings, "margin_ms: 30", "margin_ms: 66", 1)
		return now
	},
	"settings among the numbers": func(_ *host, _, now replicated.State) replicated.State {
		now.Config.Numbers += "evil: 1\n"
		return now
	},
	"a definition in a snapshot": func(_ *host, _, now replicated.State) replicated.State {
		return changeGuest(now, func(g *replicated.Guest) { g.Definition += "kernel: /evil\n" })
	},
	"a replay": func(_ *host, old, _ replicated.State) replicated.State { return old },
	"a replay as a recovery": func(_ *host, old, _ replicated.State) replicated.State {
		old.Site.ID, old.Site.Incarnation = "log-2", 9
		return old
	},
	"a replay with a new number": func(_ *host, old, _ replicated.State) replicated.State {
		old.Config.Revision = 9
		return old
	},
}

func TestAHostileLeaderChangesNoConfiguration(t *testing.T) {
	for name, attack := range attacks {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHost(t)
				old := h.edit(h.firstRevision("log-1"), "margin_ms: 30", "margin_ms: 66")
				now := h.edit(old, "margin_ms: 66", "margin_ms: 30")
				s := h.start()
				s.Follow(now)
				want, forged := string(s.Current().YAML()), attack(h, old, now)
				for _, when := range []string{"at once", "after a reboot"} {
					screened := s.Follow(forged)
					if got := string(s.Current().YAML()); got != want {
						t.Fatalf("%s, the configuration is\n%s", when, got)
					}
					if strings.Contains(screened.Guests["main1"].Runs(), "evil") ||
						screened.Hosts["witness"].Role != replicated.Witness {
						t.Errorf("%s, the daemon acts on %+v and %+v", when, screened.Guests, screened.Hosts)
					}
					if _, err := s.Newest(screened); !errors.Is(err, ErrUnverified) {
						t.Errorf("%s, Newest() = %v; want a refusal", when, err)
					}
					if s.Seal(&replicated.SetConfig{Base: forged.Config.Revision}) == nil {
						t.Errorf("%s, the host signs a change of the forged configuration", when)
					}
					if after, alarm := h.keepSealed(s, forged); !alarm || after.Config.Seal != forged.Config.Seal {
						t.Errorf("%s, alarm: %v; want an alarm and no new seal", when, alarm)
					}
					must(t, os.RemoveAll(h.site.RunDir))
					s = h.start()
				}

				s.Follow(forged)
				c := &replicated.SetConfig{}
				must(t, s.Overwrite(c, s.Applied()))
				repaired := h.apply(forged, c)
				s.Follow(repaired)
				if _, alarm := h.keepSealed(s, repaired); alarm || s.Current().Move.MarginMs != 30 {
					t.Errorf("after the repair: %v", s.evaluation().problem())
				}
			})
		})
	}
}

func TestAHostileLeaderForgesNothingBesideTheConfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		first := changeGuest(h.firstRevision("log-1"), func(g *replicated.Guest) { g.MayRun["host-a"] = 1 })
		now := h.edit(first, "budget_ms: 300", "budget_ms: 200")
		s := h.start()
		if s.Follow(now); s.Current().Running["main1"].BudgetMs != 300 {
			t.Errorf("running guests = %v; want the older definition of main1", s.Current().Running)
		}
		if _, err := s.Read(now, 1); err != nil {
			t.Errorf("Read(1) = %v", err)
		}

		forged := changeGuest(now, func(g *replicated.Guest) { g.Running += "kernel: /evil\n" })
		forged.Hosts["witness"] = replicated.Host{Name: "witness", Role: replicated.Server}
		forged.Guests["main2"] = replicated.Guest{
			GuestSpec: replicated.GuestSpec{Name: "../pki"}, Definition: now.Guests["main2"].Definition,
		}
		forged.Moves["main1"] = replicated.Move{ID: "main1-2", Guest: "main1", From: "host-a", To: "witness"}
		forged.Moves["main2"] = replicated.Move{ID: "../pki", Guest: "main2", From: "host-a", To: "host-b"}
		forged.Standbys = maps.Clone(forged.Moves)
		forged.Config.History = slices.Clone(now.Config.History)
		forged.Config.History[1].Guests = []replicated.GuestChange{
			{Name: "main1", Kind: replicated.GuestChanged, Previous: strings.Replace(now.Guests["main1"].Running, "300", "250", 1)},
		}
		got := s.Follow(forged)
		if got.Guests["main1"].Running != "" || len(s.Current().Running) > 0 || len(got.Guests) != 1 ||
			len(got.Moves)+len(got.Standbys) > 0 || got.Hosts["witness"].Role != replicated.Witness {
			t.Errorf("the daemon acts on %+v, %+v and %+v", got.Guests, got.Moves, got.Hosts)
		}
		if _, err := s.Read(forged, 1); err == nil {
			t.Error("a rollback can restore a forged revision")
		}
		if _, alarm := h.keepSealed(s, forged); !alarm {
			t.Error("no alarm")
		}
	})
}

func TestAServerReplacesAnOutdatedSeal(t *testing.T) {
	for name, change := range map[string]func(*host, *replicated.State){
		"the signer is replaced": func(h *host, _ *replicated.State) { h.revoke("host-b") },
		"the CA is replaced":     func(h *host, _ *replicated.State) { h.newCA(h.t.TempDir()) },
		"the log is recovered":   func(_ *host, s *replicated.State) { s.Site.ID = "log-2" },
		"a backup is restored":   func(_ *host, s *replicated.State) { s.Site.Incarnation = 7 },
		"the seal is deleted":    func(_ *host, s *replicated.State) { s.Config.Seal = "" },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHost(t)
				state := h.edit(h.firstRevision("log-1"), "margin_ms: 30", "margin_ms: 40")
				s := h.start()
				s.Follow(state)
				h.flush(s)
				change(h, &state)
				s = h.start()
				s.Follow(state)
				after, alarm := h.keepSealed(s, state)
				if alarm || after.Index != state.Index+1 || after.Config.Revision != 2 {
					t.Fatalf("alarm: %v, %d commands; want only one new seal", alarm, after.Index-state.Index)
				}
				must(t, h.site.Local().Save(config.Saved{Site: h.site}))
				fresh := h.start()
				if fresh.Follow(after); fresh.Current().Move.MarginMs != 40 {
					t.Errorf("a new host: %v", fresh.evaluation().problem())
				}
			})
		})
	}
}

func TestAServerSignsAWitnessesFirstRevisionIfItHasTheSame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		state := replicated.NewState()
		state.Site.ID = "log-1"
		state = h.apply(state, h.signed("witness", state, firstRevision(h.site)))
		s := h.start()
		s.Follow(state)
		after, alarm := h.keepSealed(s, state)
		if _, err := s.open(after); err != nil || alarm || s.Current().Revision != 1 {
			t.Errorf("the seal: %v, alarm: %v, revision %d; want a valid revision 1", err, alarm, s.Current().Revision)
		}
	})
}

func TestAHostThatHasJoinedAcceptsNothingOlder(t *testing.T) {
	h := newHost(t)
	old := h.edit(h.firstRevision("log-1"), "margin_ms: 30", "margin_ms: 66")
	now := h.edit(old, "margin_ms: 66", "margin_ms: 40")
	server := h.start()
	server.Follow(now)
	must(t, h.site.Local().Save(config.Saved{Site: h.site})) // the machine is not a member yet
	must(t, config.Saved{Site: server.Applied(), Verified: []byte(server.Verified())}.Setup(h.options.HostFile))
	s := h.start()
	for _, state := range []replicated.State{old, now} {
		if s.Follow(state); s.Current().Move.MarginMs != 40 {
			t.Errorf("after revision %d: margin %d ms; want 40", state.Config.Revision, s.Current().Move.MarginMs)
		}
	}
}

func TestADoubtEndsWhenTheHostLearnsOfTheCA(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		s := h.start()
		h.newCA(t.TempDir())
		state := h.edit(h.firstRevision("log-1"), "margin_ms: 30", "margin_ms: 40")
		s.Follow(state)
		s.Keys = h.keys["host-a"]
		select {
		case <-s.Again():
		case <-time.After(time.Minute):
			t.Fatal("the host does not verify the state again")
		}
		if s.Follow(state); s.Current().Move.MarginMs != 40 || s.Again() != nil {
			t.Errorf("the host still doubts: %v", s.evaluation().problem())
		}
	})
}

// FuzzSeal checks that no seal makes a host apply a configuration that no server has signed.
func FuzzSeal(f *testing.F) {
	f.Add(`{"statement":{"era":9,"revision":2},"signature":{"chain":["AA=="],"value":"AA=="}}`)
	f.Add(`{}`)
	f.Fuzz(func(t *testing.T, text string) {
		h := newHost(t)
		state := h.edit(h.firstRevision("log-1"), "margin_ms: 30", "margin_ms: 66")
		state.Config.Seal = text
		s := h.start()
		if s.Follow(state); s.Current().Move.MarginMs != 30 {
			t.Errorf("the host accepts the seal %q", text)
		}
	})
}
