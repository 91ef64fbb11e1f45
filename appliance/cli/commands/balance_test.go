package commands

import (
	"context"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/ha/plan"
)

func TestBalanceCarriesOutTheLeadersProposals(t *testing.T) {
	first, second := plan.Proposal{Guest: "g1", From: "a", To: "b"}, plan.Proposal{Guest: "g2", From: "a", To: "b"}
	for _, c := range []struct {
		what, line, role string
		proposals        []plan.Proposal
		want             []string
		status           int
	}{
		{"a dry run", "balance --dry-run", api.Viewer, []plan.Proposal{first}, nil, Done},
		{"a viewer", "balance", api.Viewer, []plan.Proposal{first}, nil, Refused},
		{"a balanced site", "balance", api.Operator, nil, nil, Done},
		{"two moves", "balance", api.Operator, []plan.Proposal{first, second}, []string{"g1 to b", "g2 to b"}, Done},
		{"a guest moves once", "balance", api.Operator, []plan.Proposal{first, first}, []string{"g1 to b"}, Done},
		{"an idle server", "balance", api.Operator, []plan.Proposal{{From: "c"}, first}, []string{"drain c"}, Done},
		{"the gate refuses", "balance", api.Operator, []plan.Proposal{{Guest: "lone"}, first}, nil, Refused},
	} {
		var done []string
		mux := api.NewMux(slog.New(slog.DiscardHandler))
		api.Handle(mux, api.Advise, api.IgnoreRequest(func(context.Context) (api.Advice, error) {
			return api.Advice{Proposals: c.proposals[len(done):]}, nil
		}))
		api.Handle(mux, api.Move, func(_ context.Context, _ api.Caller, r api.MoveRequest) (api.Accepted, error) {
			if r.Guest == "lone" && !r.Force {
				return api.Accepted{}, api.Refusef("partner-not-ready", "its partner cannot trip")
			}
			done = append(done, r.Guest+" to "+r.To)
			return api.Accepted{}, nil
		})
		api.Handle(mux, api.Drain, func(_ context.Context, _ api.Caller, r api.HostRequest) (api.Accepted, error) {
			done = append(done, "drain "+r.Host)
			return api.Accepted{}, nil
		})
		status := Run(t.Context(), mux.As(api.Caller{Name: "eva", Role: c.role}), io.Discard, strings.Fields(c.line))
		if status != c.status || !slices.Equal(done, c.want) {
			t.Errorf("%s: %s = %d, did %q; want %d, %q", c.what, c.line, status, done, c.status, c.want)
		}
	}
}
