package cluster

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/daemon/cluster/loop"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

func TestRequestIsRetriedOnlyIfNotAppended(t *testing.T) {
	unknown := errors.New("connection reset")
	for name, c := range map[string]struct {
		err     error
		lasting time.Duration
		want    error
	}{
		"a change of the leader": {errNotAppended, leaderTimeout / 2, nil},
		"no quorum":              {errNotAppended, time.Hour, errNotAppended},
		"an unknown outcome":     {unknown, time.Millisecond, unknown},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			_, err := acrossElection(t.Context(), func() (replicated.Result, error) {
				if time.Since(began) < c.lasting {
					return replicated.Result{}, c.err
				}
				return replicated.Result{}, nil
			})
			if !errors.Is(err, c.want) || time.Since(began) > 2*leaderTimeout {
				t.Errorf("%s: acrossElection() = %v after %v; want %v", name, err, time.Since(began), c.want)
			}
		})
	}
}

func TestARequestFollowsTheLeader(t *testing.T) {
	for next, want := range map[string]bool{"c": true, "self": false, "": false} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			current := func() string {
				if time.Since(began) < time.Second {
					return "dead"
				}
				return next
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			l := loop.New(agent.Agent{})
			time.AfterFunc(time.Second, l.Wake)
			limit := time.Second
			if next == "" {
				limit += leaderTimeout
			}
			asked, err := askLeader(ctx, l, "self", current,
				func(ctx context.Context, leader string) error {
					if leader == "dead" {
						<-ctx.Done()
					}
					return ctx.Err()
				})
			if took := time.Since(began); asked != want || err != nil || took > limit {
				t.Errorf("the next leader is %q: askLeader() = %v, %v after %v; want %v at once", next, asked, err, took, want)
			}
		})
	}
}
