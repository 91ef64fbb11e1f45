package replicated

import (
	"fmt"
	"time"
)

// MaxLevel is the feature level that this release can do. A new kind of command, or a
// changed rule of Apply, is a new level: hosts of two releases would otherwise hold
// different states for the same log, and disagree about who may run a guest.
const MaxLevel = 1

// kindsOfCommand holds each kind with the feature level from which on it is carried out.
// Below that every host refuses it: older releases do not know it.
var kindsOfCommand = []struct {
	level int
	set   func(Command) bool
}{
	{1, func(c Command) bool { return c.SetConfig != nil }},
	{1, func(c Command) bool { return c.SettleTiming != nil }},
	{1, func(c Command) bool { return c.SetMaintenance != nil }},
	{1, func(c Command) bool { return c.Assign != nil }},
	{1, func(c Command) bool { return c.BeginMove != nil }},
	{1, func(c Command) bool { return c.DestinationReady != nil }},
	{1, func(c Command) bool { return c.FinishMove != nil }},
	{1, func(c Command) bool { return c.MoveInDoubt != nil }},
	{1, func(c Command) bool { return c.ReportStopped != nil }},
	{1, func(c Command) bool { return c.HostGone != nil }},
	{1, func(c Command) bool { return c.AcceptIsolation != nil }},
	{1, func(c Command) bool { return c.AdmitBoot != nil }},
	{1, func(c Command) bool { return c.ReportLevel != nil }},
	{1, func(c Command) bool { return c.SetLevel != nil }},
	{1, func(c Command) bool { return c.BeginSite != nil }},
	{1, func(c Command) bool { return c.AddHost != nil }},
	{1, func(c Command) bool { return c.RemoveHost != nil }},
	{1, func(c Command) bool { return c.ReplaceHost != nil }},
	{1, func(c Command) bool { return c.RevokeCertificate != nil }},
	{1, func(c Command) bool { return c.SetPower != nil }},
	{1, func(c Command) bool { return c.KeepVariables != nil }},
	{1, func(c Command) bool { return c.ReportHealth != nil }},
	{1, func(c Command) bool { return c.HoldDrill != nil }},
	{1, func(c Command) bool { return c.TakeDrill != nil }},
	{1, func(c Command) bool { return c.EndDrill != nil }},
	{1, func(c Command) bool { return c.SaveHost != nil }},
	{1, func(c Command) bool { return c.ReportReplica != nil }},
	{1, func(c Command) bool { return c.UseReplica != nil }},
	{1, func(c Command) bool { return c.RequestSnapshot != nil }},
	{1, func(c Command) bool { return c.SetPause != nil }},
}

// Level is the feature level from which on the command is carried out; 0 when this
// release does not know its kind.
func (c Command) Level() (level int) {
	for _, k := range kindsOfCommand {
		if k.set(c) {
			level = max(level, k.level)
		}
	}
	return level
}

func (s *State) levelAllows(c Command) *Refusal {
	if c.Level() <= s.Level {
		return nil
	}
	if least, _ := s.LeastLevel(); least >= c.Level() {
		return refuse(UpdateRequired, "the site's feature level is %d, the command needs %d. Every host can do it: the site is raised to it within %v (in a new site: %v)", s.Level, c.Level(), LevelRests, YoungRests)
	}
	return refuse(UpdateRequired, "the site's feature level is %d, the command needs %d: update every host first", s.Level, c.Level())
}

// LevelRests is how long every host must have been able to do a level before the leader
// raises the site to it: until then a host can go back to the release before.
const LevelRests = 10 * time.Minute

// YoungRests is for all hosts of the site file to be entered into a new log.
const YoungRests = 3 * time.Second

// ReportLevel is a host's own word which level its release can do.
type ReportLevel struct {
	Host  string `json:"host"`
	Level int    `json:"level"`
}

// SetLevel raises the site's level. It never falls.
type SetLevel struct {
	Level int `json:"level"`
}

// Understood says why this release must not apply anything to the state: it could not
// carry out what the others do. nil when it can.
func (s State) Understood() error { return s.understoodAt(MaxLevel) }

func (s State) understoodAt(level int) error {
	if s.Level <= level {
		return nil
	}
	return fmt.Errorf("the site's feature level is %d, this release knows up to %d: update this host; until then it keeps its guests and starts none", s.Level, level)
}

func (s *State) reportLevel(c ReportLevel, by Requester) *Refusal {
	h, ok := s.Hosts[c.Host]
	if !ok {
		return UnknownHost(c.Host)
	}
	if by.Name != c.Host {
		return refuse(NotAllowed, "%s cannot say which level host %s can do: only the host itself can", by.Name, c.Host)
	}
	if c.Level < 1 {
		return refuse(Malformed, "host %s reports the feature level %d; the least is 1", c.Host, c.Level)
	}
	h.Level = c.Level
	s.Hosts[c.Host] = h
	return nil
}

func (s *State) setLevel(c SetLevel, by Requester) *Refusal {
	if c.Level <= s.Level {
		return refuse(Stale, "the feature level is %d and never falls", s.Level)
	}
	if least, host := s.LeastLevel(); least < c.Level {
		return refuse(NotAllowed, "host %s can do the feature level %d: update it before the site is raised to %d", host, least, c.Level)
	}
	// A leader that was removed from the site is no part of the least level, and still leads.
	if own, known := s.Hosts[by.Name]; known && own.Level < c.Level {
		return refuse(NotAllowed, "host %s can do the feature level %d, and could not follow what it proposes", by.Name, own.Level)
	}
	s.Level = c.Level
	s.note(by, Event{Kind: EventLevelRaised, Text: fmt.Sprintf("the site's feature level is %d", c.Level)})
	return nil
}

// LeastLevel that every host can do, and a host that can do no more.
func (s State) LeastLevel() (level int, host string) {
	for _, name := range sortedKeys(s.Hosts) {
		if h := s.Hosts[name]; h.Service != Removed && (host == "" || h.Level < level) {
			level, host = h.Level, name
		}
	}
	return level, host
}
