package qemu

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

// olderCPU is a QEMU wrapper that hides AVX from the guest on hosts where olderCPUFile exists.
const olderCPU = `#!/bin/sh
if [ -e ` + olderCPUFile + ` ]; then
  for flag in avx avx2 fma f16c vaes vpclmulqdq; do set -- "$@" -global max-x86_64-cpu.$flag=off; done
fi
exec qemu-system-x86_64 "$@"
`

const olderCPUFile = RunDir + "/older-cpu"

func TestE2EMoveToCPUWithFewerFeaturesIsRefused(t *testing.T) {
	c := newClusterWith(t, testBudget, DefaultTiming(), func(o *ClusterOptions) {
		o.QEMU = filepath.Join(o.Dir, "qemu")
		must(t, os.WriteFile(o.QEMU, []byte(olderCPU), 0o755))
		o.BeforeStart = func(c *Cluster, host string) error {
			if host != hostB {
				return nil
			}
			_, err := c.Bed.Host(host).Exec(within(t), "touch", olderCPUFile)
			return err
		}
	})
	before, _ := c.Observer.Last(c.settings.GocbRef)
	checkAdvice := func(what, text string) {
		t.Helper()
		for _, want := range []string{"avx", "set guests[].cpu to Westmere, which all servers have"} {
			if !strings.Contains(text, want) {
				t.Errorf("%s: %q; want it to contain %q", what, text, want)
			}
		}
	}
	k := c.Client(hostA)
	for _, dry := range []bool{true, false} {
		_, err := api.Move.Call(within(t), k, api.MoveRequest{Guest: guest1, To: hostB, DryRun: dry})
		if err == nil {
			t.Fatalf("a move (dry run: %t) to a CPU without AVX is not refused", dry)
		}
		checkAdvice("the refusal", err.Error())
	}
	drain, err := api.Drain.Call(within(t), k, api.HostRequest{Host: hostA, DryRun: true})
	must(t, err)
	checkAdvice("a drain's dry run", strings.Join(drain.Plan, "\n"))
	st, err := c.Wait(time.Minute, "a warning", func(s api.Status) bool {
		_, differs := s.Alarm(api.AlarmGuestCPUDiffers)
		return s.Host == hostA && differs
	})
	must(t, err)
	checkAdvice("status", strings.Join(AlarmTexts(st), "\n"))
	var text string
	for end := time.Now().Add(time.Minute); time.Now().Before(end) &&
		!strings.Contains(text, "avx"); time.Sleep(time.Second) {
		list, err := api.Explain.Call(within(t), k, api.ExplainRequest{Guest: guest1})
		must(t, err)
		text = list[0].Text
	}
	checkAdvice("explain", text)
	if after := c.verified(hostA); after.Report.BootID != before.Report.BootID {
		t.Error("the guest was restarted")
	}
}
