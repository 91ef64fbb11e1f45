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

// lookWait is less than another host waits for this one's answer (instances.AskWait).
const lookWait = 3 * time.Second

// Look opens the image from this host, read-only, with the qemu-img of that name: it has the same
// drivers as QEMU. The error says what this host lacks, and what would help.
func (i Image) Look(ctx context.Context, tool string) error {
	ctx, cancel := context.WithTimeout(ctx, lookWait+time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, tool, "info", "-f", "raw", i.fileName()).CombinedOutput()
	if err == nil {
		return nil
	}
	return i.explain(string(out), cmp.Or(ctx.Err(), err))
}

// fileName is the older notation: only that one takes Ceph's own options, of which the time to
// connect is 5 minutes otherwise. A colon begins the next option unless it is escaped.
func (i Image) fileName() string {
	f := fmt.Sprintf("%s%s:client_mount_timeout=%d:rados_osd_op_timeout=%[3]d", Prefix, i, int(lookWait.Seconds()))
	if i.User != "" {
		f += ":id=" + i.User
	}
	if len(i.Monitors) > 0 {
		f += ":mon_host=" + strings.ReplaceAll(strings.Join(i.Monitors, ","), ":", `\:`)
	}
	return f
}

// explain what qemu-img said.
func (i Image) explain(said string, err error) error {
	said = strings.TrimSpace(said)
	switch {
	case errors.Is(err, exec.ErrNotFound), errors.Is(err, fs.ErrNotExist):
		return errors.New("qemu-img is missing: `apt install qemu-utils`")
	case strings.Contains(said, "load module"), strings.Contains(said, "same build"), strings.Contains(said, "Unknown protocol"):
		return errors.New("QEMU has no driver for Ceph here: `apt install qemu-block-extra`, from where QEMU is (on Debian 12 with `-t bookworm-backports`)")
	case strings.Contains(said, "error reading header") && strings.Contains(said, "No such file"):
		return fmt.Errorf("no image of that name in its pool: `rbd create %s --size MIB`", i)
	case strings.Contains(said, "error connecting"), strings.Contains(said, "error reading header"), said == "":
		return fmt.Errorf("%s: look at /etc/ceph/ceph.conf or ceph_monitors, and whether %s has the user's key", i.reason(said, err), i.Keyring())
	}
	return errors.New(i.reason(said, err))
}

// reason is the end of what was said: QEMU repeats the file's name before it.
func (i Image) reason(said string, err error) string {
	if said == "" {
		return fmt.Sprintf("Ceph does not answer (%v)", err)
	}
	lines := strings.Split(said, "\n")
	last := lines[len(lines)-1]
	if at := strings.Index(last, "': "); at >= 0 {
		last = last[at+3:]
	}
	return fmt.Sprintf("%.300s", last)
}
