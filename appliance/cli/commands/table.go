package commands

import (
	"fmt"
	"io"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/output"
)

// simpleCommands returns the commands that send one request and print the response.
func simpleCommands() []simple {
	return []simple{{
		use:   "guest export GUEST",
		short: "print a guest's definition",
		call: shows(api.GetDefinition, "definition", func(w io.Writer, d api.GuestDefinition) {
			fmt.Fprint(w,
				d.Text)
		}),
	}, {
		use:   "guest remove GUEST",
		short: "remove a stopped guest from the site; its disks are kept",
		call:  submits(api.RemoveGuest),
	}, {
		use:   "guest reset-estimates GUEST",
		short: "forget the slow moves of a guest",
		long: "The stop, the resume latency and the cost of a move are estimated from the guest's last moves. After\n" +
			"slow moves, the estimate can exceed the budget, so that every move is refused. Remove the cause, and\n" +
			"then reset the estimates on all hosts with this command. The records of the moves are kept.",
		call: submits(api.ResetEstimates),
	}, {
		use:   "host resume HOST",
		short: "return a host to service",
		call:  submits(api.Resume),
	}, {
		use:   "host confirm-off HOST",
		short: "confirm that an unreachable host is powered off, so that its guests fail over",
		long: "Use it for guests that keep running on an isolated host, if no fence device can prove that the\n" +
			"host is off. Check the host on site first: if it is still running, its guests can run twice.\n" +
			"Refused while any host reaches the host or receives its guests' frames. Needs the role ENGINEER.",
		call:    submits(api.ConfirmOff),
		confirm: "If the host is still running, its guests will run twice. Have you seen that host %s is off?",
	}, {
		use:   "host accept HOST COMPONENT",
		short: "tolerate one hardware finding of `host show`, until it gets worse",
		long: "An accepted finding raises no alarm and does not affect where guests run. It counts again when its\n" +
			"state gets worse, or when its count of errors grows. The acceptance is stored in the configuration.",
		call: submits(api.AcceptFinding),
		flags: map[string]string{
			"rule":     "the finding's `rule`, if the component has several findings",
			"withdraw": "make the finding count again",
		},
	}, {
		use:   "host remove HOST",
		short: "remove a host from the site, and revoke its certificate",
		long: "Drain the host first. Also remove a witness that will be away for a long repair.\n" +
			"To add the machine again, wipe it and join it with a new token.",
		call: submits(api.RemoveHost),
		flags: map[string]string{
			"discard-disks": "continue even if the host has the only current copy of a guest's local disks (role " +
				"ENGINEER)",
		},
	}, {
		use:   "drill approve ID",
		short: "approve another user's drill (required if drill_approval_s is set)",
		long:  "The drill prints its ID for the requester, and `status` shows it on the same host.",
		call:  submits(api.ApproveDrill),
	}, {
		use:   "config show",
		short: "print the configuration as a site file",
		call:  shows(api.GetConfig, "config", func(w io.Writer, c api.Config) { fmt.Fprint(w, c.Text) }),
	}, {
		use:   "config history",
		short: "list who changed the configuration, and when",
		long: "The cluster keeps up to 64 revisions. `config rollback REVISION --dry-run` shows how one differs " +
			"from the newest.",
		call: shows(api.GetConfigHistory, "history", output.PrintRevisions),
	}, {
		use:   "site web",
		short: "print the address of the web page, and a link that logs you in",
		long: "The link works once, for 60 seconds, and gives the browser your name and role.\n" +
			"Compare the fingerprint with the certificate that the browser shows.",
		call: shows(api.GetWebLink, "web", output.PrintWebLink),
	}, {
		use:   "pki renew HOST",
		short: "give a host a new key and a new certificate now; it does so by itself once a year",
		call:  submits(api.RenewCertificate),
	}, {
		use:   "user remove USER",
		short: "remove an account, and end its logins",
		call:  submits(api.RemoveUser),
		flags: map[string]string{"force": "remove it even if it is the last ENGINEER"},
	}, {
		use:   "user unlock USER",
		short: "end the lock that wrong passwords have caused",
		call:  submits(api.UnlockUser),
	}}
}
