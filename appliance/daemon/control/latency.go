package control

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"bumpless/appliance/api"
	"bumpless/appliance/host/latency"
	"bumpless/ha/replicated"
)

// Latency handles api.MeasureLatency. It forwards the request to the host whose CPUs are to be measured.
func (b *Backend) Latency(ctx context.Context, by api.Caller, r api.LatencyRequest, send func(api.Progress)) error {
	if r.Seconds < 1 || r.Seconds > api.MaxLatencySeconds {
		return api.Refusef(replicated.Malformed,
			"the duration of %d seconds is out of range: it must be 1 to %d", r.Seconds, api.MaxLatencySeconds)
	}
	if hosts := append(b.Cluster.Others(), b.Self); !slices.Contains(hosts, r.Host) {
		return api.Refusef(replicated.NotFound, "no host %q: the hosts are %s", r.Host, strings.Join(hosts, ", "))
	}
	if r.Host != b.Self {
		return api.MeasureLatency.Call(ctx, b.Cluster.Peer(r.Host), r, send)
	}
	b.Log.Info("latency", "seconds", r.Seconds, "by", by.Name, "role", by.Role)
	send(api.Progress{Text: fmt.Sprintf("measuring %s for %d s", r.Host, r.Seconds)})
	self, _ := b.Config.Current().Host(b.Self) // this host is always in its own configuration
	cpus, err := b.measureLatency(ctx, self.GuestCPUs, r.Seconds)
	if err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	worst := slices.MaxFunc(cpus, func(a, b latency.CPU) int { return cmp.Compare(a.MaxUs, b.MaxUs) })
	text := fmt.Sprintf("the highest latency was %v us", worst.MaxUs)
	if i := slices.IndexFunc(cpus, func(c latency.CPU) bool { return c.Error != "" }); i >= 0 {
		text = "a CPU was not measured: " + cpus[i].Error
		err = errors.New(text)
	}
	send(api.Progress{Text: text, CPUs: cpus, Final: true})
	return err
}

// measureLatency runs the measurement in a separate process, so that it and the daemon's garbage collector do not
// disturb each other.
func (b *Backend) measureLatency(ctx context.Context, cpus []int, seconds int) ([]latency.CPU, error) {
	args := []string{"--json", "host", "latency", "--local", "--seconds", strconv.Itoa(seconds)}
	for _, cpu := range cpus {
		args = append(args, "--cpu", strconv.Itoa(cpu))
	}
	out, err := exec.CommandContext(ctx, b.Binary, args...).Output()
	var answer struct{ Latency []latency.CPU }
	// A non-zero exit status only means that a CPU is too slow.
	if ended := (*exec.ExitError)(nil); err != nil && !errors.As(err, &ended) {
		return nil, fmt.Errorf("measure the latency of this host's CPUs: %w", err)
	}
	if err := json.Unmarshal(out, &answer); err != nil || len(answer.Latency) == 0 {
		return nil, fmt.Errorf("measure the latency of this host's CPUs: unexpected output %q", out)
	}
	return answer.Latency, nil
}
