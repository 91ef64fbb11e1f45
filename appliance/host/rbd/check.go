package rbd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"strings"
	"time"
)

// cephTimeout is the timeout for Ceph operations. It is shorter than the timeout of a host that is waiting for this
// host's answer (instances.CapabilitiesTimeout).
const cephTimeout = 3 * time.Second

// Check checks that this host can open the image. It runs the qemu-img at tool, which has the same drivers as QEMU and
// opens the image read-only. The error explains what the host lacks and how to fix it.
func (i Image) Check(ctx context.Context, tool string) error {
	ctx, cancel := context.WithTimeout(ctx, cephTimeout+time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, tool, "info", "-f", "raw", i.fileName()).CombinedOutput()
	if err == nil {
		return nil
	}
	return i.explain(string(out), cmp.Or(ctx.Err(), err))
}

// fileName returns the image in QEMU's legacy file name syntax. Only that syntax accepts Ceph's own options, which are
// needed to shorten the 5-minute connection timeout. An unescaped colon starts the next option.
func (i Image) fileName() string {
	f := fmt.Sprintf("%s%s:client_mount_timeout=%d:rados_osd_op_timeout=%[3]d", Prefix, i, int(cephTimeout.Seconds()))
	if i.User != "" {
		f += ":id=" + i.User
	}
	if len(i.Monitors) > 0 {
		f += ":mon_host=" + strings.ReplaceAll(strings.Join(i.Monitors, ","), ":", `\:`)
	}
	return f
}

// explain converts the output of a failed qemu-img into an error with advice for the operator.
func (i Image) explain(output string, err error) error {
	output = strings.TrimSpace(output)
	switch {
	case errors.Is(err, exec.ErrNotFound), errors.Is(err, fs.ErrNotExist):
		return errors.New("qemu-img is missing: `apt install qemu-utils`")
	case strings.Contains(output,
		"load module"), strings.Contains(output, "same build"), strings.Contains(output, "Unknown protocol"):
		return errors.New("QEMU has no driver for Ceph on this host: run `apt install qemu-block-extra`, " +
			"from the same repository as QEMU (on Debian 12 with `-t bookworm-backports`)")
	case strings.Contains(output, "error reading header") && strings.Contains(output, "No such file"):
		return fmt.Errorf("the pool has no image of that name: create it with `rbd create %s --size MIB`", i)
	case strings.Contains(output, "error connecting"), strings.Contains(output, "error reading header"), output == "":
		return fmt.Errorf("%s: check /etc/ceph/ceph.conf or ceph_monitors, and whether %s has the user's key",
			i.reason(output, err), i.Keyring())
	}
	return errors.New(i.reason(output, err))
}

// reason returns the last line of qemu-img's output, without the file name that qemu-img puts before the cause.
func (i Image) reason(output string, err error) string {
	if output == "" {
		return fmt.Sprintf("Ceph does not answer (%v)", err)
	}
	lines := strings.Split(output, "\n")
	last := lines[len(lines)-1]
	if at := strings.Index(last, "': "); at >= 0 {
		last = last[at+3:]
	}
	return fmt.Sprintf("%.300s", last)
}
