package output

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"bumpless/migrate/policy"
	"bumpless/watchdog/health"
)

// Topics maps the name of each help topic that is not a command to a function that returns its text.
var Topics = map[string]func() string{
	"policies":   policies,
	"json":       func() string { return jsonHelp },
	"exit":       func() string { return exitHelp },
	"refusals":   refusals,
	"thresholds": healthRules,
}

const jsonHelp = `With --json everything on standard output is JSON, one object on each line:

  {"version":1,"command":COMMAND,KIND:VALUE}

COMMAND is the top-level command. KIND names the value. The types in parentheses are those of
"site export openapi"; [] is a list, and * is one line for each value.

  a change           accepted (Accepted), the only line with --dry-run or --no-wait
  an operation       progress (Progress*); result ends a move or a drain
  status             status (Status); with --check: check
  alarm              alarms ([]Alarm), test (AlarmTestResult)
  guest list, show   guests ([]Guest), explanations ([]Explanation), streams ([]GuestStreams)
  guest add, export  definition (GuestDefinition), notes, groups ([]GroupStatus)
  guest console      line (ConsoleLine*)
  guest screen       address
  host               health ([]HostHealth), fences ([]Fence), latency, token (NewToken), tokens ([]Token)
  balance            advice (Advice), and the lines of each move
  operation          operations (OperationList)
  history            events ([]Event), event (Event*), audit, records, record, report
  doctor             report, with the worst finding first
  backup, restore    copies ([]Copy), logins ([]BackupLogin), public_key, files
  disk               disks ([]DiskImage), images ([]Image)
  config             config (Config), history ([]ConfigRevision), result (ConfigResult), check
  site commission    report for each host, plan, acceptance
  site update        hosts, step*, updated
  site               setup, web (WebLink), bundle, text
  user               users ([]Account), sessions (SessionList), login
  pki                certificates (Certificates), revoked, certificate, revocations
  relay              relay, rules
  version, help      release, help

Any command can end with the kind error, which has code and text: see the topic refusals.
Lines of the kinds guests and explanations also have leader ("" if none is known) and index, the
version of the cluster state that they reflect. A status contains both itself.

Field names include their units. Fields may be added, but none changes its meaning within a version.
The commands run, migrator and completion do not print JSON.
`

const exitHelp = `Exit status:
  0  Success. For a move or drain that was followed to its end, the guests have moved.
  1  The command failed, or the move was rolled back. Also if you interrupt a command while it
     waits; the request is then still carried out.
     doctor: a critical problem can stop a guest. host show: a host is failing.
  2  Usage error.
  3  The request was refused, or a drain (also with --dry-run) cannot move a guest.
     The message gives the remedy.
  4  doctor: there are warnings, or something could not be checked.
     host show: a host is degraded, or its state is unknown.
     host latency: a CPU woke up later than protection vendors allow.
`

// rules maps the name of each migration policy to its description.
var rules = map[string]string{
	"precopy": "send dirty pages in passes, and stop the guest when the rest fits the budget",
	"delayed": "hold back pages that are dirtied in every pass, " +
		"until they stop changing or the guest is stopped",
	"bumpless": "the default: send rewritten pages only when the link is idle, the most stable first; " +
		"skip unchanged data and compress the rest",
	"layered":        "sort pages into levels by how often they are dirtied, and treat each level differently",
	"ar":             "send a page when its predicted next write is far enough away",
	"memory-pattern": "detect from the passes that a guest will never converge, and stop it early",
}

// codes maps each error code that --json prints to its meaning.
var codes = map[string]string{
	"usage":               "the command line is invalid (exit status 2)",
	"failed":              "the operation was attempted and failed, or the daemon does not answer (exit status 1)",
	"invalid-certificate": "the caller's certificate is revoked, or is expired or not yet valid by the host's clock",
	"not-a-member": "the caller's certificate names a host that is not a member, " +
		"as far as the answering host knows",
	"permission-denied":    "the caller is not authenticated, or the caller's role may not send this request",
	"login-failed":         "the name or the password is wrong, or the account is locked",
	"password-needed":      "a change of your own password needs your present password",
	"session-ended":        "the session was idle, its user's account was changed, or an administrator ended it",
	"no-leader":            "the cluster has no leader at the moment; check that most hosts are running, and retry",
	"no-quorum":            "too few hosts would stay in service to form a quorum",
	"busy":                 "another drill is running, the host to reboot still has guests, or the disk is in use",
	"wrong-host":           "this host cannot handle the request; send it to another host, such as the guest's",
	"missing-prerequisite": "the host lacks an image, network or firmware that the guest needs",
	"malformed":            "the request is invalid: a name, text or number is not allowed",
	"update-required":      "a host's release is too old for this request; update that host first",
	"unknown-token":        "the site does not know the join token; create a new token",
	"rate-limited":         "this address has sent too many requests to the enrolment port; retry later",
	"bus-unreachable":      "the guest could not exchange frames with the station bus from that host",
	"not-found":            "no host, guest, move or record has that name",
	"stale":                "the guest or the move has changed since the request was made; check the state and retry",
	"already-exists":       "the name or file already exists, or the guest already runs on that host",
	"moving":               "the guest is being moved; retry when the move has finished",
	"not-in-service":       "the host accepts no guests, because it is out of service or a witness",
	"host-device":          "the guest uses a device of its host, so it cannot move while it runs",
	"unhealthy": "the host is failing, or it is degraded and the move is optional; " +
		"a user may move guests there",
	"too-late":         "the move or the drain can no longer be cancelled",
	"anti-affinity":    "a partner from the guest's redundancy group is on that host",
	"wrong-hypervisor": "the host's hypervisor differs from the guest's hypervisor",
	"partner-moving":   "a partner of the guest is being moved; retry when that move has finished",
	"partner-down": "no partner of the guest is proved able to trip; see `bumpless status`; " +
		"an ENGINEER may pass --force",
	"may-still-run":          "the guest may still run on another host, which has not been proved stopped",
	"not-running":            "the guest is not running, or its location is in doubt",
	"not-appliance":          "the host was installed by hand, so it must also be updated by hand",
	"insufficient-resources": "the host has too little free memory or too few free CPUs for the guest",
	"membership": "the cluster cannot be bootstrapped on this host, " +
		"or this change of its members is not possible",
	"not-allowed":    "the caller's role or host may not propose this Raft command",
	"only-copy":      "the host has the only current copy of a guest's local disks",
	"disk-elsewhere": "the current data of the guest's local disks is on another host",
	"not-approved":   "the drill needs the approval of a second user (drill_approval_s)",
	"not-redundant":  "the site is not fully redundant, so a drill could interrupt protection",
	"limit-exceeded": "the site already has the maximum number of hosts or guests",
}

func refusals() string {
	var rows [][]string
	for _, code := range slices.Sorted(maps.Keys(codes)) {
		rows = append(rows, []string{"  " + code, codes[code]})
	}
	var b strings.Builder
	b.WriteString("Error codes (the field `code` of the kind error with --json). All except usage and failed are\n" +
		"refusals with exit status 3: nothing was changed, and the message gives the remedy.\n\n")
	Table(&b, rows)
	return b.String()
}

func policies() string {
	text := "The policy (move.policy in the configuration) decides which memory pages are sent while the\n" +
		"guest runs, and when the guest is stopped. No policy stops a guest for longer than its budget.\n\n"
	var rows [][]string
	for _, name := range policy.Names() {
		rows = append(rows, []string{"  " + name, cmp.Or(rules[name], "see the manual")})
	}
	var b strings.Builder
	Table(&b, rows)
	return text + b.String()
}

// healthRules returns the text of the help topic "thresholds".
func healthRules() string {
	rows := [][]string{{"  RULE", "DEGRADED", "FAILING"}}
	for _, r := range health.Rules {
		degraded, failing := r.Limits()
		rows = append(rows, []string{"  " + r.Name, degraded, failing})
	}
	var b strings.Builder
	b.WriteString(`A host counts as degraded or failing from these values on. "-" means never, "yes" means as soon
as the condition occurs, and "for 30 s" means once it has lasted that long. A device's own thresholds
override these defaults, and thresholds in the configuration override both:

  health: {thresholds: [{rule: disk_write, degraded: 80}]}   # in the rule's unit; 0: never

The documentation on hardware health explains what each rule measures, and why it has these values.

`)
	Table(&b, rows)
	return b.String()
}
