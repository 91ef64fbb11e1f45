package control

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/ha/replicated"
	"bumpless/watchdog/health"
)

// healthTimeout is the timeout for fetching another host's health report.
const healthTimeout = 3 * time.Second

// Health handles api.GetHealth. It asks each host for the state of its own hardware.
func (b *Backend) Health(ctx context.Context, r api.HealthRequest) ([]api.HostHealth, error) {
	hosts := append(b.Cluster.Others(), b.Self)
	if r.Host != "" {
		if !slices.Contains(hosts, r.Host) {
			return nil, &api.Refusal{
				Code: string(replicated.NotFound),
				Text: fmt.Sprintf("no host %q: the hosts are %s", r.Host, strings.Join(hosts, ", ")),
			}
		}
		hosts = []string{r.Host}
	}
	slices.Sort(hosts)
	list := make([]api.HostHealth, len(hosts))
	var wait sync.WaitGroup
	for i, host := range hosts {
		wait.Go(func() { list[i] = b.healthOf(ctx, host) })
	}
	wait.Wait()
	return list, nil
}

func (b *Backend) healthOf(ctx context.Context, host string) api.HostHealth {
	if host == b.Self {
		r, age, known := b.Hardware.Last()
		if !known {
			return unknownHealth(host, "the first hardware check has not finished yet")
		}
		return api.HostHealth{Host: host, Report: r, AgeS: age.Seconds()}
	}
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	list, err := api.GetHealth.Call(ctx, b.Cluster.Peer(host), api.HealthRequest{Host: host})
	switch {
	case err != nil:
		return unknownHealth(host, strings.ReplaceAll(err.Error(), "\n", "; "))
	case len(list) != 1:
		return unknownHealth(host, "the host's daemon returned no hardware report")
	}
	return list[0]
}

func unknownHealth(host, reason string) api.HostHealth {
	return api.HostHealth{
		Host:   host,
		Reason: reason,
		Report: health.Report{
			State:    health.Unknown,
			Findings: []health.Finding{},
			Healthy:  []health.Finding{},
			Sources:  []health.SourceStatus{},
		},
	}
}
