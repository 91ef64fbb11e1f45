//go:build !linux

package commands

import (
	"context"
	"time"

	"bumpless/appliance/api"
)

func (v *Runner) localLatency(context.Context, []int, time.Duration) error {
	return Misuse("host latency: --local needs Linux; omit it to measure a host of the site")
}

func localHealth(context.Context) api.HostHealth {
	return api.HostHealth{Host: "this machine", Reason: "only Bumpless for Linux reads sensors"}
}
