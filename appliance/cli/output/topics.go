package output

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"bumpless/migrate/policy"
	"bumpless/watchdog/health"
)

// Topics of help that are not commands, by their names.
var Topics = map[string]func() string{
	"policies":   policies,
	"json":       func() string { return jsonHelp },
	"exit":       func() string { return exitHelp },
	"refusals":   refusals,
	"thresholds": healthRules,
}

const jsonHelp = `With --json everything on standard output is JSON, one object on each line:

  {"version":1,"command":VERB,KIND:VALUE}

KIND is status, guests, explanations, advice, events, fences, health, streams,
accepted, help, release (of version), check, report (of doctor and drill verify),
certificate, revocations and person (of pki), relay, rules (of relay), records,
record, error; of update: hosts, step (many), updated; for an order
that is followed: accepted, then progress (many), then result; for events --follow:
event (many). Guests
and explanations stand behind leader ("" when none is known) and index, the entry of
the log that they are as of; a status has both in it. An order with --dry-run or
--no-wait ends with accepted;
guest import and export have definition, guest add has notes, guest snapshot, restore and remove-snapshot
have snapshot, guest snapshots has snapshots, image has images and progress (many), console
has line (many), screen has address, latency has latency, qemu has tested, config has config, history or
result, setup has host_file. The kind error
has code and text: see the topic refusals. Units are in the names of the fields.
Fields may be added; none changes its meaning within a version. run, gateway and
completion do not answer in JSON.
`

const exitHelp = `Exit status:

  0  done; of a move or drain that is followed: the guests have moved
  1  failed, or the move was rolled back; or the following of an order was
     interrupted (the order stands)
  2  the command is not understood
  3  refused, or of a drain, with --dry-run too: a guest stays; the text says what
     would help
  4  of doctor: nothing costs a guest, but there are warnings, or something could not
     be checked; of health: a host is degraded, or its state is unknown; of latency: a
     CPU woke up later than vendors of protection allow

doctor ends with 1 when something costs a guest, health when a host is failing.
`

// rules of the policies, by name.
var rules = map[string]string{
	"precopy":        "send what is dirty, in passes; stop the guest when the rest fits the budget",
	"delayed":        "pages that are dirtied pass after pass wait until they go quiet, or until the switchover",
	"bumpless":       "what the guest writes again waits until the link has no other work, and goes first what is expected to stay as it is for longest; what did not change is dropped, the rest compressed; the default",
	"layered":        "pages are sorted into levels by how often they are dirtied; each level has its own treatment",
	"ar":             "a page is sent when its predicted next write is far enough off",
	"memory-pattern": "a guest that would never converge is recognised from its passes and stopped early",
}

// codes of what is not done, as --json prints them.
var codes = map[string]string{
	"usage":                  "the command is not understood (exit status 2)",
	"failed":                 "it was tried and failed, or the daemon does not answer (exit status 1)",
	"invalid-certificate":    "the caller's certificate is revoked, or outside its dates by the host's clock",
	"permission-denied":      "the caller's role may not give the order",
	"no-leader":              "the hosts have no leader just now",
	"no-quorum":              "too few hosts would be left in service to decide anything",
	"busy":                   "another drill is on, the host that is to restart has guests, or another program has the disk",
	"wrong-host":             "the guest runs on another host, which must be asked",
	"missing-prerequisite":   "the host lacks what the guest needs: an image, a network, a firmware; or a disk what a snapshot needs",
	"malformed":              "the order itself is wrong: a name, a text or a number is out of bounds",
	"update-required":        "some host's release does not know the command: update it first",
	"bus-unreachable":        "the station bus would not hear the guest from that host, and not answer it",
	"not-found":              "no host, guest or move has that name",
	"stale":                  "the guest or the move has changed since the order was given: look again",
	"already-exists":         "the guest runs on that host",
	"moving":                 "the guest is being moved",
	"not-in-service":         "the host takes no guests: it is out of service, or a witness",
	"host-device":            "the guest has a device of its host, and cannot move while it runs",
	"unhealthy":              "the host is degraded or failing, and takes no guest that nobody ordered there",
	"anti-affinity":          "a partner of the guest's redundancy group is on that host",
	"wrong-hypervisor":       "the host runs another hypervisor than the guest is made for",
	"partner-moving":         "a partner is being moved",
	"partner-down":           "a partner does not run, or is not proved able to trip: see `bumpless streams`",
	"may-still-run":          "another host has not been proved stopped",
	"not-running":            "the guest does not run, or not in exactly one known place",
	"not-appliance":          "the host was installed by hand, and is updated in the same way",
	"insufficient-resources": "the host has not enough memory for guests",
	"membership":             "the site's log cannot be begun here, or its hosts cannot be changed so",
	"not-allowed":            "the role or the host may not give this order to the log",
	"disk-elsewhere":         "what the guest wrote is on another host",
	"not-approved":           "a drill needs the approval of another person (drill_approval_s)",
	"not-redundant":          "a host or a guest is missing, so that a drill could cost more than it shows",
	"limit-exceeded":         "the site has as many hosts or guests as it may have",
}

func refusals() string {
	var rows [][]string
	for _, code := range slices.Sorted(maps.Keys(codes)) {
		rows = append(rows, []string{"  " + code, codes[code]})
	}
	var b strings.Builder
	b.WriteString("Codes of what is not done (`code` of the kind error with --json). All but usage and\nfailed are refusals, exit status 3: nothing was done, and the text says what would help.\n\n")
	Table(&b, rows)
	return b.String()
}

func policies() string {
	text := "The policy (move.policy in the site file) decides which pages cross the link\nwhile the guest runs, and when it is stopped. None stops a guest for longer than\nits budget.\n\n"
	var rows [][]string
	for _, name := range policy.Names() {
		rows = append(rows, []string{"  " + name, cmp.Or(rules[name], "see the manual")})
	}
	var b strings.Builder
	Table(&b, rows)
	return text + b.String()
}

// healthRules is the topic of help.
func healthRules() string {
	rows := [][]string{{"  RULE", "DEGRADED", "FAILING"}}
	for _, r := range health.Rules {
		degraded, failing := r.Limits()
		rows = append(rows, []string{"  " + r.Name, degraded, failing})
	}
	var b strings.Builder
	b.WriteString(`From these values on a host counts as degraded or failing. "-": never; "yes": as soon as
it is so; "for 30 s": when it has stayed so for that long. Thresholds that a device names
itself count before these, and those of the site file before both:

  health: {thresholds: [{rule: disk_write, degraded: 80}]}   # in the rule's unit; 0: never

OPERATING.md, "Hardware health", says what each rule measures, and why these values.

`)
	Table(&b, rows)
	return b.String()
}
