package replicated

import "testing"

func (l *log) pause(guest string, on bool) Command {
	return Command{SetPause: &SetPause{Guest: guest, Instance: l.state.Guests[guest].Instance, On: on}}
}

func (l *log) moveTo(guest, host string) Command {
	epoch := l.state.Guests[guest].Epoch
	return Command{BeginMove: &BeginMove{ID: MoveID(guest, epoch+1), Guest: guest, To: host, Epoch: epoch}}
}

func runningPartners(t *testing.T) *log {
	return site(t).place("main1", "a").place("main2", "b")
}

func TestPauseKeepsAPartnerRunning(t *testing.T) {
	l := runningPartners(t)
	off := Command{SetPower: &SetPower{Guest: "main2", To: PowerOff}}
	for name, c := range map[string]struct {
		first, then Command
		want        Code
	}{
		"both paused":            {l.pause("main2", true), l.pause("main1", true), PartnerDown},
		"partner stopped":        {off, l.pause("main1", true), PartnerDown},
		"partner moving":         {l.moveTo("main2", "c"), l.pause("main1", true), PartnerMoving},
		"moving":                 {l.moveTo("main1", "c"), l.pause("main1", true), Moving},
		"stopped":                {off, l.pause("main2", true), NotRunning},
		"move of a paused guest": {l.pause("main1", true), l.moveTo("main1", "c"), NotRunning},
		"move of its partner":    {l.pause("main1", true), l.moveTo("main2", "c"), PartnerDown},
		"paused twice":           {l.pause("main1", true), l.pause("main1", true), ""},
	} {
		l := runningPartners(t)
		l.do(operator, c.first)
		if r := l.try(operator, c.then); r.Code != c.want {
			t.Errorf("%s: %+v; want code %q", name, r, c.want)
		}
	}
}

func TestOnlyUsersMayPause(t *testing.T) {
	l := runningPartners(t)
	if r := l.try(asHost("a"), l.pause("main1", true)); r.Code != NotAllowed {
		t.Errorf("paused by a host = %+v; want it refused", r)
	}
}

func TestPauseEndsWithInstance(t *testing.T) {
	l := runningPartners(t)
	request := l.pause("main1", true)
	l.do(operator, request)
	if l.gone("a").place("main1", "c").state.Guests["main1"].Paused() {
		t.Error("the guest is paused after its failover")
	}
	if r := l.try(operator, request); r.Code != Stale {
		t.Errorf("a late request for the previous instance = %+v; want it refused", r)
	}
}
