package raftlog

import (
	"strings"
	"testing"

	"bumpless/ha/replicated"
)

func TestASiteThatGrowsByTokensNeverRestsAtTwoVoters(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.open("host-a")
	s.begin()
	for i, host := range []string{"host-b", "witness"} {
		hash := strings.Repeat("ab"[i:i+1], 64)
		for _, c := range []replicated.Command{
			{AddToken: &replicated.AddToken{Hash: hash, Role: replicated.Server, ExpiresAtMs: 1}},
			{UseToken: &replicated.UseToken{Hash: hash, AddHost: *register(host).AddHost, Serial: hash[:8]}},
		} {
			_, r := s.propose(c)
			must(t, r.Err())
		}
	}
	waits := func(host string) {
		t.Helper()
		s.open(host)
		s.eventually(host+" waits for a third host", func() bool {
			return strings.Contains(s.logs[host].Health().Waiting, "when a third host runs")
		})
	}
	waits("host-b")
	s.stop("host-b")
	waits("witness") // host-b has caught up, but is gone
	s.open("host-b")
	s.allVote()
}
