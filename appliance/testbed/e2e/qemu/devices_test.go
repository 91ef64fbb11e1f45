package qemu

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	. "bumpless/appliance/testbed"
)

// allDevices defines the devices that vendors' guests commonly have. It uses the disks that bootDisk creates.
const allDevices = `ports: [{mac: "52:54:00:00:03:01"}, {mac: "52:54:00:00:03:02", model: e1000e}]
disks:
  - {path: DIR/data.img, kind: shared}
  - {path: DIR/boot.qcow2, kind: shared, format: qcow2, bus: scsi}
  - {path: DIR/disc.iso, kind: cd}
display: true
agent: true
tpm: true
watchdog: reset
`

// This benchmark moves the same guest with minimal hardware and with all common devices (`make bench ONLY=devices`).
func TestE2ELongWhatDevicesCost(t *testing.T) {
	c := newTestCluster(t)
	dir := filepath.Join(c.Options().Dir, "disks") // the test bed's hosts see the same folders
	must(t, os.Mkdir(dir, 0o700))
	c.makeBootDisk(dir, c.settings)
	must(t, os.WriteFile(filepath.Join(dir, "disc.iso"), make([]byte, 1<<20), 0o600))

	c.restartWith(fmt.Sprintf("kernel: %s\ninitrd: %s\ncmdline: %q\n",
		c.Options().Kernel, c.Options().Initrd, BootLine+" "+c.settings.CommandLine()))
	small := c.measureMoves()
	c.restartWith(strings.ReplaceAll(allDevices, "DIR", dir))
	all := c.measureMoves()
	t.Logf("median [least, most]\nsmall:       %s\nall devices: %s", small, all)
}

// restartWith restarts the guest on host-a with the given hardware definition.
func (c *testCluster) restartWith(hardware string) {
	c.t.Helper()
	file := filepath.Join(c.Options().Dir, guest1+".yaml")
	definition := fmt.Sprintf("name: %s\nmemory_mib: 256\nbudget_ms: %d\nmac: 52:54:00:00:01:01\n%s",
		guest1, testBudget.Milliseconds(), hardware)
	must(c.t, os.WriteFile(file, []byte(definition), 0o600))
	c.mustRun(hostA, "guest", "edit", guest1, file)
	c.mustRun(hostA, "guest", "restart", guest1, "--now")
	c.verified(hostA)
}

// measureMoves moves the guest there and back three times, each within its budget.
func (c *testCluster) measureMoves() string {
	c.t.Helper()
	var estimate, stop, blackout, memory []float64
	for _, to := range slices.Repeat([]string{hostB, hostA}, 3) {
		from := time.Now()
		r := c.moved(to)
		c.verified(to)
		gap, _ := c.since(from).LargestGap()
		if gap -= c.settings.GoosePeriod; gap > testBudget {
			c.t.Errorf("blackout = %v; the budget is %v", gap, testBudget)
		}
		estimate, stop = append(estimate, r.EstimateMs), append(stop, r.StopMs)
		blackout, memory = append(blackout, float64(gap.Milliseconds())), append(memory, c.residentMiB(to))
	}
	return fmt.Sprintf("first estimate %.0f ms, estimate %s ms, stop %s ms, blackout %s ms, QEMU resident %s MiB",
		estimate[0], spreadOf(estimate), spreadOf(stop), spreadOf(blackout), spreadOf(memory))
}

// residentMiB returns the resident memory of the host's only QEMU, including guest memory.
func (c *testCluster) residentMiB(host string) float64 {
	c.t.Helper()
	out, err := c.Bed.Host(host).Exec(within(c.t), "sh",
		"-c", `cat $(grep -ls '^Name:.qemu-system' /proc/[0-9]*/status) </dev/null`)
	found := regexp.MustCompile(`VmRSS:\s+(\d+) kB`).FindAllSubmatch(out, -1)
	if err != nil || len(found) != 1 {
		c.t.Fatalf("%s has %d QEMUs, %v; want one", host, len(found), err)
	}
	kiB, err := strconv.ParseFloat(string(found[0][1]), 64)
	must(c.t, err)
	return kiB / 1024
}

func spreadOf(values []float64) string {
	v, n := slices.Sorted(slices.Values(values)), len(values)
	return fmt.Sprintf("%.0f [%.0f, %.0f]", (v[(n-1)/2]+v[n/2])/2, v[0], v[n-1])
}
