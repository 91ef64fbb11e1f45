package control

import (
	"fmt"
	"strings"
	"testing"

	"bumpless/appliance/config"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

func TestAServerAcceptsOnlyItsOwnUnusedTokens(t *testing.T) {
	own, token := ownTokens(t.TempDir()), replicated.Token{Hash: "aa", Role: replicated.Witness, ExpiresAtMs: 1}
	for name, spent := range map[string][]replicated.Token{"cancelled": nil, "used": {{Hash: "aa", UsedBy: "w"}}} {
		if err := own.add(token); err != nil || !own.confirm(token) {
			t.Fatalf("the server refuses its own token: %v", err)
		}
		for _, forged := range []replicated.Token{
			{Hash: "bb", Role: replicated.Witness, ExpiresAtMs: 1},
			{Hash: "aa", Role: replicated.Server, ExpiresAtMs: 1},
			{Hash: "aa", Role: replicated.Witness, ExpiresAtMs: 2},
			{Hash: "aa", Role: replicated.Witness, ExpiresAtMs: 1, Replaces: "host-b"},
		} {
			if own.confirm(forged) {
				t.Errorf("the server accepts %+v", forged)
			}
		}
		err := own.forgetSpent([]replicated.Token{token}, replicated.State{Tokens: spent})
		if err != nil || own.confirm(token) {
			t.Errorf("a leader can revive a token that was %s: %v", name, err)
		}
	}
}

func TestAReplacementNeedsAnotherServer(t *testing.T) {
	one := config.Site{Hosts: []config.Host{{Name: "a", Role: config.Server}, {Name: "w", Role: config.Witness}}}
	two := config.Site{Hosts: append([]config.Host{{Name: "b", Role: config.Server}}, one.Hosts...)}
	for _, c := range []struct {
		site             config.Site
		self, host, want string
	}{
		{one, "a", "a", "add a second server"}, {one, "w", "a", "restore the site"}, {two, "a", "a", "on another server"},
		{one, "a", "w", "<nil>"}, {one, "a", "", "<nil>"}, {two, "b", "a", "<nil>"},
	} {
		if got := fmt.Sprint(mayReplaceByToken(c.site, c.self, c.host)); !strings.Contains(got, c.want) {
			t.Errorf("%s replaces %q: %s; want %q", c.self, c.host, got, c.want)
		}
	}
}

func TestAnEvenNumberOfMembersIsAnAlarm(t *testing.T) {
	s := replicated.NewState()
	s.Hosts["gone"] = replicated.Host{Service: plan.Removed}
	for n := 1; n <= 6; n++ {
		s.Hosts[fmt.Sprint(n)] = replicated.Host{Service: plan.InService}
		if got := evenAlarm(s); (len(got) > 0) != (n == 4 || n == 6) {
			t.Errorf("alarms with %d members = %v", n, got)
		}
	}
}

func TestIncompleteAlarmNamesTheNextHost(t *testing.T) {
	for roles, want := range map[string]string{
		"": "", "s": "second server", "sw": "second server", "ss": "--witness", "sww": "needs 2 servers", "ssw": "",
	} {
		s := replicated.NewState()
		s.Hosts["gone"] = replicated.Host{Role: replicated.Server, Service: plan.Removed}
		for i, letter := range roles {
			role := map[rune]replicated.Role{'s': replicated.Server, 'w': replicated.Witness}[letter]
			s.Hosts[fmt.Sprint(i)] = replicated.Host{Role: role, Service: plan.InService}
		}
		got := incompleteAlarm(s)
		if (len(got) == 0) != (want == "") || want != "" && !strings.Contains(got[0].Text, want) {
			t.Errorf("incompleteAlarm(%q) = %+v; want %q", roles, got, want)
		}
	}
}
