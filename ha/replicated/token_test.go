package replicated

import (
	"fmt"
	"strings"
	"testing"
)

func tokenHash(n int) string { return fmt.Sprintf("%08x", n) + strings.Repeat("0", 56) }

func (l *log) addToken(n int, role Role, replaces string) Result {
	return l.try(engineer, Command{AddToken: &AddToken{Hash: tokenHash(n), Role: role, Replaces: replaces, ExpiresAtMs: 1000}})
}

func usingToken(n int, host HostSpec) Command {
	return Command{UseToken: &UseToken{Hash: tokenHash(n), AddHost: AddHost{HostSpec: host}, Serial: fmt.Sprintf("a%d", n)}}
}

func wantCode(t *testing.T, what string, r Result, want Code) {
	t.Helper()
	if r.Code != want {
		t.Errorf("%s = %q (%s); want %q", what, r.Code, r.Text, want)
	}
}

func TestATokenAdmitsOneMachineWithItsRole(t *testing.T) {
	l, w2 := site(t), HostSpec{Name: "w2", Role: Witness}
	wantCode(t, "AddToken", l.addToken(1, Witness, ""), "")
	late, viaWitness := engineer, engineer
	late.AtMs, viaWitness.Via = 1000, "w"
	wantCode(t, "an unknown token", l.try(engineer, usingToken(2, w2)), NotFound)
	wantCode(t, "an expired token", l.try(late, usingToken(1, w2)), Stale)
	wantCode(t, "another role", l.try(engineer, usingToken(1, server("d"))), NotAllowed)
	wantCode(t, "a member's name", l.try(engineer, usingToken(1, HostSpec{Name: "w", Role: Witness})), AlreadyExists)
	wantCode(t, "through a witness", l.try(viaWitness, usingToken(1, w2)), NotAllowed)
	stale := usingToken(1, w2)
	stale.UseToken.Config = &SetConfig{Base: 1}
	wantCode(t, "a stale configuration", l.try(engineer, stale), Stale)

	before := l.state
	l.do(engineer, usingToken(1, w2))
	if h := l.state.Hosts["w2"]; !h.Enrolled || before.Tokens[0].UsedBy != "" {
		t.Errorf("host = %+v, earlier token = %+v; want an enrolled host and an unchanged earlier state", h, before.Tokens)
	}
	wantCode(t, "a second machine", l.try(engineer, usingToken(1, HostSpec{Name: "w3", Role: Witness})), NotAllowed)
	if l.do(engineer, Command{RemoveHost: &RemoveHost{Host: "w2"}}); !l.state.Revoked("a1") {
		t.Error("the certificate of a removed machine that has never started is not revoked")
	}
}

func TestAReplacementNeedsAVacantHost(t *testing.T) {
	l := site(t).place("scada", "a")
	l.do(asHost("b"), Command{RegisterCertificate: &RegisterCertificate{Host: "b", Serial: "b0"}})
	wantCode(t, "a host with a guest", l.addToken(1, Server, "a"), MayStillRun)
	wantCode(t, "a machine that is not retired", l.addToken(1, Server, "b"), Stale)
	l.do(engineer, Command{ReplaceHost: &ReplaceHost{Host: "b"}})
	wantCode(t, "the first token", l.addToken(1, Server, "b"), "")
	wantCode(t, "the second token", l.addToken(2, Server, "b"), "")
	wantCode(t, "another name", l.try(engineer, usingToken(1, server("c"))), NotAllowed)
	l.do(engineer, usingToken(1, server("b")))
	wantCode(t, "a second replacement", l.try(engineer, usingToken(2, server("b"))), Stale)
}

// A server whose battery is empty boots with a date in the past.
func TestAClockThatIsSetBackRevivesNoToken(t *testing.T) {
	const hour = 3600_000
	l, by := site(t), engineer
	by.AtMs = 1000 * hour
	for n := range MaxTokens {
		l.do(by, Command{AddToken: &AddToken{Hash: tokenHash(n), Role: Server, ExpiresAtMs: by.AtMs + 24*hour}})
	}
	by.AtMs -= hour / 2
	wantCode(t, "after a small correction", l.try(by, usingToken(0, server("d"))), "")
	by.AtMs = 0
	wantCode(t, "long before its creation", l.try(by, usingToken(1, server("e"))), Stale)
	for n := range 2 {
		l.do(by, Command{AddToken: &AddToken{Hash: tokenHash(100 + n), Role: Server, ExpiresAtMs: hour}})
	}
}

func TestOnlySpentTokensMakeRoom(t *testing.T) {
	l := site(t)
	for n := range MaxTokens {
		wantCode(t, "AddToken", l.addToken(n, Server, ""), "")
	}
	wantCode(t, "one token too many", l.addToken(100, Server, ""), LimitExceeded)
	l.do(engineer, usingToken(3, server("d")))
	wantCode(t, "after a use", l.addToken(100, Server, ""), "")
	l.do(engineer, Command{CancelToken: &CancelToken{ID: "00000005"}})
	wantCode(t, "a cancelled token", l.try(engineer, usingToken(5, server("e"))), NotFound)
	wantCode(t, "after a cancellation", l.addToken(101, Server, ""), "")
}
