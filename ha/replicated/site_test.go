package replicated

import (
	"slices"
	"testing"
)

func TestASiteHasOneIdentity(t *testing.T) {
	l := site(t)
	l.do(asHost("a"), Command{BeginSite: &BeginSite{ID: "5e", Level: 2}})
	if l.state.Level != 2 {
		t.Errorf("a site that begins with the feature level 2 has %d", l.state.Level)
	}
	if r := l.try(asHost("b"), Command{BeginSite: &BeginSite{ID: "6f"}}); r.Code != Stale {
		t.Errorf("a second BeginSite = %+v; want %s", r, Stale)
	}
	l.do(asHost("b"), Command{BeginSite: &BeginSite{ID: "6f", Replaces: "5e"}})
	if got := l.state.Site; got.ID != "6f" || !slices.Equal(got.Replaced, []string{"5e"}) {
		t.Errorf("after a recovery the site is %+v; want 6f, which replaced 5e", got)
	}
}

func TestRetiredIDsAreBounded(t *testing.T) {
	l := site(t)
	for range maxRetiredIDs + 4 {
		l.do(operator, Command{ReplaceHost: &ReplaceHost{Host: "c", Members: []string{"c/00"}}})
	}
	if got := len(l.state.Hosts["c"].RetiredIDs); got != maxRetiredIDs {
		t.Errorf("%d machines are remembered; want %d", got, maxRetiredIDs)
	}
}
