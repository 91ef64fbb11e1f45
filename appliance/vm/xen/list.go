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
	// flags are six letters or dashes: running, blocked, paused, shut down, why it is shut down (r
	// to restart, s suspended, c crashed, w by a watchdog), dying. A domain that waits for a CPU has
	// none (xl_list.c, list_domains).
	flags string
}

const (
	flagPaused = 2
	flagDown   = 3
	flagWhy    = 4
	flagDying  = 5
)

// listLine ends with the domain's id, its memory in MiB, its vCPUs, its flags and its CPU time.
// A name may hold spaces.
var listLine = regexp.MustCompile(`^(.*\S)\s+(\d{1,9})\s+(\d{1,9})\s+\d{1,9}\s+([-r][-b][-p][-s][-a-zA-Z?][-d])\s+\d+\.\d+\s*$`)

// parseList reads what `xl list` prints: a header, and a line for each domain. With errNameless the
// list is whole.
func parseList(text string) (list []domain, nameless error) {
	if len(text) > xen.MaxOutput {
		return nil, fmt.Errorf("xl list: %d bytes, at most %d are read", len(text), xen.MaxOutput)
	}
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	if !strings.HasPrefix(lines[0], "Name ") {
		return nil, fmt.Errorf("xl list: the first line is %.80q, not its header", lines[0])
	}
	for i, line := range lines[1:] {
		m := listLine.FindStringSubmatch(line)
		if m == nil {
			return nil, fmt.Errorf("xl list: line %d is no domain: %.120q", i+2, line)
		}
		d := domain{name: m[1], flags: m[4]}
		d.id, _ = strconv.Atoi(m[2]) // digits, and few
		d.memoryMiB, _ = strconv.Atoi(m[3])
		if d.isNameless() {
			nameless = fmt.Errorf("xl list: domain %d %w: `xl rename %d NAME` gives it one, `xl destroy %d` ends it", d.id, errNameless, d.id, d.id)
		}
		list = append(list, d)
	}
	return list, nameless
}

// errNameless: nobody can tell which guest it is, nor end it.
var errNameless = errors.New("runs without a name, and may be a guest")

// isNameless tells whether xenstore has lost the name of a domain that runs. One that is being made
// or ended is paused, and has none for a moment.
func (d domain) isNameless() bool {
	return d.name == "(null)" && d.id != 0 && d.state() != "" && d.flags[flagPaused] != 'p'
}

// prefix of the domains that are copies of guests: a host may have others.
const prefix = "bumpless."

// What xl adds to a domain's name while it moves (xl_migrate.c).
const (
	arriving = "--incoming"
	leaving  = "--migratedaway"
)

func domainName(guest string, epoch uint64) string {
	return fmt.Sprintf("%s%s.%d", prefix, guest, epoch)
}

// copyOf says of which copy the domain is.
func (d domain) copyOf() (name string, epoch uint64, ours bool) {
	base, ours := strings.CutPrefix(d.name, prefix)
	if !ours {
		return "", 0, false
	}
	return vm.ParseDir(strings.TrimSuffix(strings.TrimSuffix(base, arriving), leaving))
}

// isSuspended tells whether a move's xl has suspended the domain.
func (d domain) isSuspended() bool { return d.state() == vm.Paused && d.flags[flagDown] == 's' }

// state of the domain's guest; "" when it has ended. A suspended domain is in a move: xl can still
// continue it.
func (d domain) state() vm.State {
	switch {
	case d.flags[flagDying] == 'd', d.flags[flagDown] == 's' && d.flags[flagWhy] != 's':
		return ""
	case strings.HasSuffix(d.name, arriving):
		return vm.Incoming
	case d.flags[flagDown] == 's', d.flags[flagPaused] == 'p':
		return vm.Paused
	}
	return vm.Running
}
