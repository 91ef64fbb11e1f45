package xen

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"bumpless/appliance/vm"
	"bumpless/migrate/xen"
)

// domain is a line of `xl list`.
type domain struct {
	name      string
	id        int
	memoryMiB int
	// flags has six characters, each a letter or a dash: running, blocked, paused, shut down, the shutdown reason
	// (r reboot, s suspend, c crash, w watchdog), and dying. A domain that is waiting for a CPU has only dashes
	// (xl_list.c, list_domains).
	flags string
}

const (
	flagPaused = 2
	flagDown   = 3
	flagReason = 4
	flagDying  = 5
)

// listLine matches a line of `xl list`: the name, which may contain spaces, then the domain's ID, memory in MiB,
// vCPUs, flags and CPU time.
var listLine = regexp.MustCompile(`^(.*\S)\s+(\d{1,9})\s+(\d{1,9})\s+\d{1,9}\s+([-r][-b][-p][-s][-a-zA-Z?][-d])\s+\d+\.\d+\s*$`)

// parseList parses the output of `xl list`, a header followed by one line for each domain. If the error is
// errNameless, the returned list is still complete.
func parseList(text string) (list []domain, nameless error) {
	if len(text) > xen.MaxOutput {
		return nil, fmt.Errorf("xl list: %d bytes of output, the limit is %d", len(text), xen.MaxOutput)
	}
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	if !strings.HasPrefix(lines[0], "Name ") {
		return nil, fmt.Errorf("xl list: the first line is %.80q, not its header", lines[0])
	}
	for i, line := range lines[1:] {
		m := listLine.FindStringSubmatch(line)
		if m == nil {
			return nil, fmt.Errorf("xl list: cannot parse line %d: %.120q", i+2, line)
		}
		d := domain{name: m[1], flags: m[4]}
		d.id, _ = strconv.Atoi(m[2]) // the pattern guarantees at most nine digits
		d.memoryMiB, _ = strconv.Atoi(m[3])
		if d.isNameless() {
			nameless = fmt.Errorf(
				"xl list: domain %d %w: name it with `xl rename %d NAME`, or stop it with `xl destroy %d`", d.id,
				errNameless, d.id, d.id)
		}
		list = append(list, d)
	}
	return list, nameless
}

// errNameless marks a running domain without a name. The daemon can neither identify nor safely kill it.
var errNameless = errors.New("runs without a name, and may be a guest")

// isNameless reports whether xenstore has lost the name of a running domain. It excludes paused domains, which
// briefly have no name while they are created or destroyed.
func (d domain) isNameless() bool {
	return d.name == "(null)" && d.id != 0 && d.state() != "" && d.flags[flagPaused] != 'p'
}

// prefix starts the name of every domain that Bumpless manages. A host may also have other domains.
const prefix = "bumpless."

// Suffixes that xl appends to a domain's name during a migration (xl_migrate.c).
const (
	arriving = "--incoming"
	leaving  = "--migratedaway"
)

func domainName(guest string, epoch uint64) string {
	return fmt.Sprintf("%s%s.%d", prefix, guest, epoch)
}

// instanceOf returns the guest and epoch from the domain's name, and whether Bumpless manages the domain.
func (d domain) instanceOf() (name string, epoch uint64, ours bool) {
	base, ours := strings.CutPrefix(d.name, prefix)
	if !ours {
		return "", 0, false
	}
	return vm.ParseDir(strings.TrimSuffix(strings.TrimSuffix(base, arriving), leaving))
}

// isSuspended reports whether xl has suspended the domain for a move.
func (d domain) isSuspended() bool { return d.state() == vm.Paused && d.flags[flagDown] == 's' }

// state returns the state of the domain, or "" if it has ended. A domain that is suspended for a move counts as
// paused, because xl can still resume it.
func (d domain) state() vm.State {
	switch {
	case d.flags[flagDying] == 'd', d.flags[flagDown] == 's' && d.flags[flagReason] != 's':
		return ""
	case strings.HasSuffix(d.name, arriving):
		return vm.Incoming
	case d.flags[flagDown] == 's', d.flags[flagPaused] == 'p':
		return vm.Paused
	}
	return vm.Running
}
