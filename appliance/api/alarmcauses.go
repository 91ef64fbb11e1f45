package api

import (
	"path"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// AlarmCause is one of several conditions that share an alarm id, because they have one remedy. Its name ends the
// alarm's subject. So each cause is raised, acknowledged, shelved and cleared by itself.
type AlarmCause struct {
	ID   AlarmID
	Name string
	// Priority and On replace those of the AlarmType.
	Priority Priority
	On       time.Duration
}

// String returns the id and the name.
func (c AlarmCause) String() string { return string(c.ID) + " " + c.Name }

// AlarmCauses lists the causes of all alarms.
var AlarmCauses []AlarmCause

func (id AlarmID) defineCause(name string, p Priority, on time.Duration) AlarmCause {
	AlarmCauses = append(AlarmCauses, AlarmCause{id, name, p, on})
	return AlarmCauses[len(AlarmCauses)-1]
}

// AlarmKind is an AlarmID or an AlarmCause.
type AlarmKind interface{ cause() AlarmCause }

func (id AlarmID) cause() AlarmCause   { return AlarmCause{ID: id, Priority: id.Type().Priority} }
func (c AlarmCause) cause() AlarmCause { return c }

// Is reports whether a is of the given kind. An AlarmID includes all its causes.
func (a Alarm) Is(kind AlarmKind) bool {
	c := kind.cause()
	return a.ID == c.ID && (c.Name == "" || c.Name == path.Base(a.Subject.Component))
}

// OnDelay returns how long the condition must last before the alarm is raised.
func (a Alarm) OnDelay() time.Duration {
	for _, c := range AlarmCauses {
		if a.ID == c.ID && a.Is(c) {
			return c.On
		}
	}
	return a.ID.Type().On
}

// The alarms that have several causes.
var (
	AlarmLANPathLost = defineAlarm(AlarmType{
		ID:          "lan.path-lost",
		Priority:    PriorityHigh,
		HiddenBy:    []AlarmID{"hardware.lan_link"},
		Title:       "A host has been cut off from one LAN for 10 s, or the LAN blocks UDP between two hosts.",
		Consequence: "The hosts depend on the other LAN.",
		Remedy:      "Check the host's cable and its port on the switch. Firewalls must pass UDP on port 7001.",
	})
	AlarmLANBlocksUDP = AlarmLANPathLost.defineCause("udp", PriorityHigh, 0)

	AlarmBridgeSetup = defineAlarm(AlarmType{
		ID:          "bridge.setup",
		Priority:    PriorityHigh,
		Title:       "The bridge blocks a guest's first frames, drops some kinds of frames, or lacks its `bus_port`.",
		Consequence: "Guests may lose trips, samples or time synchronisation.",
		Remedy:      "Correct the host's network configuration. `bumpless doctor` on the host shows how.",
	})
	AlarmBridgeDelays      = AlarmBridgeSetup.defineCause("delays", PriorityHigh, 0)
	AlarmBridgeLosesFrames = AlarmBridgeSetup.defineCause("loses-frames", PriorityHigh, 0)
	AlarmBusPortUnusable   = AlarmBridgeSetup.defineCause("port", PriorityHigh, 5*time.Second)

	AlarmSourceUnreadable = defineAlarm(AlarmType{
		ID:          "source.unreadable",
		Priority:    PriorityLow,
		On:          10 * time.Second,
		Title:       "The daemon cannot read something that it monitors.",
		Consequence: "A fault there would go unnoticed.",
		Remedy:      "Check the source that the alarm's text names.",
	})
	AlarmBridgeNotChecked = AlarmSourceUnreadable.defineCause("firewall", PriorityLow, 0)

	AlarmGuestOverLimit = defineAlarm(AlarmType{
		ID:          "guest.over-limit",
		Priority:    PriorityHigh,
		Off:         30 * time.Second,
		Title:       "The guest sends from a foreign address, or sends more frames, events or heartbeats than allowed.",
		Consequence: "The host drops the excess, including any trips in it.",
		Remedy:      "Inspect the guest. If it needs the address or the rate, set `source_macs` or `max_frames_per_s`.",
	})
	AlarmGuestForeignSource = AlarmGuestOverLimit.defineCause("source-address", PriorityHigh, 0)
	AlarmGuestFrameRate     = AlarmGuestOverLimit.defineCause("frame-rate", PriorityHigh, 0)
	AlarmGuestFloodsHost    = AlarmGuestOverLimit.defineCause("events", PriorityLow, 0)

	AlarmGuestKernelFeature = defineAlarm(AlarmType{
		ID:          "guest.kernel-feature",
		Priority:    PriorityLow,
		Title:       "The guest runs without a feature of the host's kernel: namespaces, vhost-net or the frame filter.",
		Consequence: "The guest is less isolated from the host and its networks, or its frames take longer.",
		Remedy: "Allow the daemon to create namespaces, and load the modules vhost_net, nf_tables and nft_limit. " +
			"Then move or restart the guest.",
	})
	AlarmGuestNoNamespaces = AlarmGuestKernelFeature.defineCause("namespaces", PriorityLow, 0)
	AlarmGuestNoVhost      = AlarmGuestKernelFeature.defineCause("vhost-net", PriorityLow, 0)
	AlarmGuestUnfiltered   = AlarmGuestKernelFeature.defineCause("filter", PriorityLow, 3*time.Second) // a port may vanish

	AlarmGuestCrashed = defineAlarm(AlarmType{
		ID:          "guest.crashed",
		Priority:    PriorityHigh,
		Latched:     true,
		Title:       "The guest's kernel has panicked, or its own watchdog has expired.",
		Consequence: "The guest does not work until it has booted again.",
		Remedy:      "Check that it works again. Send the output of `bumpless guest console GUEST` to its vendor.",
	})
	AlarmGuestPanicked = AlarmGuestCrashed.defineCause("panic", PriorityHigh, 0)
	AlarmGuestWatchdog = AlarmGuestCrashed.defineCause("watchdog", PriorityHigh, 0)

	AlarmMoveFailed = defineAlarm(AlarmType{
		ID:          replicated.AlarmMoveFailed,
		Priority:    PriorityLow,
		Latched:     true,
		Title:       "A move has failed or was rolled back.",
		Consequence: "The guest did not reach the destination. After a rollback, it still runs on the source.",
		Remedy:      "Read the reason in `bumpless history` before you repeat the move.",
	})
	// The cluster state raises this cause by itself.
	AlarmMoveRolledBack = AlarmMoveFailed.defineCause(string(plan.RolledBack), PriorityLow, 0)

	AlarmMoveOverBudget = defineAlarm(AlarmType{
		ID:          replicated.AlarmMoveOverBudget,
		Priority:    PriorityHigh,
		Latched:     true,
		Title:       "The guest was silent for longer than its budget during a move, or for 5 s after it.",
		Consequence: "Its frames in that time were late or lost, including a protection's trips.",
		Remedy: "Read in the move's record whether the switchover caused the gap. If so, run `bumpless host latency`. " +
			"Otherwise check the new host's bridge.",
	})
	AlarmMoveNotOnBus = AlarmMoveOverBudget.defineCause("not-on-bus", PriorityHigh, 0)

	AlarmCertificateValidity = defineAlarm(AlarmType{
		ID:          "certificate.validity",
		Priority:    PriorityHigh,
		Title:       "A certificate expires within 180 days, is not valid by the host's clock, or cannot be read.",
		Consequence: "Users may refuse it. Without a readable certificate, the daemon would fail at its next start.",
		Remedy: "Check the host's clock and the files in `pki_dir`. Then run `bumpless pki renew HOST` or `bumpless" +
			" pki rotate-ca`. With an offline CA, install a new certificate.",
	})
	AlarmCertificateExpires    = AlarmCertificateValidity.defineCause("expires", PriorityLow, 0)
	AlarmCertificateExpired    = AlarmCertificateValidity.defineCause("expired", PriorityHigh, 0)
	AlarmClockOutside          = AlarmCertificateValidity.defineCause("not-yet-valid", PriorityHigh, 0)
	AlarmCertificateUnreadable = AlarmCertificateValidity.defineCause("unreadable", PriorityHigh, 0)

	AlarmAuthority = defineAlarm(AlarmType{
		ID:          "certificate.authority",
		Priority:    PriorityLow,
		SiteWide:    true,
		Title:       "A server lacks the key of the site's CA, or the rotation of the CA cannot be completed.",
		Consequence: "Guests are not affected. That server cannot issue certificates, or the old CA is still trusted.",
		Remedy: "Run `bumpless pki status`, and start or remove the missing host. If the key is lost, rotate the " +
			"CA.",
	})
	AlarmRotationWaits = AlarmAuthority.defineCause("rotation", PriorityLow, 0)
	AlarmCAKeyMissing  = AlarmAuthority.defineCause("key", PriorityLow, 0)

	AlarmStateDisk = defineAlarm(AlarmType{
		ID:       "host.state-disk",
		Priority: PriorityHigh,
		Title:    "The host cannot use its files in `state_dir`: the disk is full, too slow or has failed.",
		Consequence: "Its vote may be missing. After a restart, it may lack audit entries, use an older configuration, " +
			"or accept a revoked certificate.",
		Remedy: "Repair the disk of `state_dir` or free space on it. Restart the daemon only afterwards.",
	})
	AlarmRaftDisk           = AlarmStateDisk.defineCause("cluster-state", PriorityHigh, 0)
	AlarmConfigUnsaved      = AlarmStateDisk.defineCause("configuration", PriorityHigh, 0)
	AlarmRevocationsUnsaved = AlarmStateDisk.defineCause("revocations", PriorityHigh, 0)
	AlarmAuditUnwritable    = AlarmStateDisk.defineCause("audit", PriorityHigh, 0)

	AlarmHostOutdated = defineAlarm(AlarmType{
		ID:          "host.outdated",
		Priority:    PriorityHigh,
		Title:       "The host's release cannot read the site's state or configuration.",
		Consequence: "The host does not follow changes of the site.",
		Remedy:      "Update the host.",
	})
	AlarmRaftRelease      = AlarmHostOutdated.defineCause("cluster-state", PriorityHigh, 0)
	AlarmConfigNotApplied = AlarmHostOutdated.defineCause("configuration", PriorityHigh, 0)

	AlarmHostRejected = defineAlarm(AlarmType{
		ID:          "host.rejected",
		Priority:    PriorityHigh,
		Title:       "Another host refuses this host's certificate, or belongs to a different site.",
		Consequence: "The two hosts do not work together. A host outside the site does not vote and starts no guest.",
		Remedy:      "Find the machine that was given up or set up wrongly. Switch it off, or let it join again.",
	})
	AlarmRaftOtherSite = AlarmHostRejected.defineCause("other-site", PriorityHigh, 0)

	AlarmConfigRestartPending = defineAlarm(AlarmType{
		ID:          "config.restart-pending",
		Priority:    PriorityLow,
		Title:       "A changed setting or a newly installed version needs a restart of the daemon or of the guest.",
		Consequence: "The old setting or version is still in use.",
		Remedy: "Restart what the alarm's text names. For a new version, drain the host, run `systemctl restart " +
			"bumpless` on it, and resume it.",
	})
	AlarmProgramReplaced  = AlarmConfigRestartPending.defineCause("program", PriorityLow, 0)
	AlarmGuestOldSettings = AlarmConfigRestartPending.defineCause("hardware", PriorityLow, 0)

	AlarmServiceFailed = defineAlarm(AlarmType{
		ID:          "service.failed",
		Priority:    PriorityHigh,
		Off:         5 * time.Second,
		Title:       "A component of the daemon has failed, or reports a condition that has no alarm of its own.",
		Consequence: "Its function may be missing until its restart succeeds.",
		Remedy:      "See the daemon's log for the cause.",
	})
	AlarmUnclassified = AlarmServiceFailed.defineCause("unclassified", PriorityLow, 0)

	AlarmFenceUnusable = defineAlarm(AlarmType{
		ID:          "fence.unusable",
		Priority:    PriorityLow,
		HiddenBy:    []AlarmID{AlarmHostUnreachable},
		Title:       "The host's fence device cannot be used, reports a running host as off, or is another machine's.",
		Consequence: "A failover waits for the full failover delay.",
		Remedy:      "Run `bumpless host show` for the reason, and check that the configuration names the right device.",
	})
	AlarmFenceDisagrees = AlarmFenceUnusable.defineCause("disagrees", PriorityLow, 0)

	AlarmSiteIncomplete = defineAlarm(AlarmType{
		ID:          "site.incomplete",
		Priority:    PriorityLow,
		SiteWide:    true,
		FromState:   true,
		Title:       "The site has fewer than three hosts, only one server, or an even number of hosts.",
		Consequence: "No guest fails over if the only server or half of the hosts are lost.",
		Remedy:      "Add a host: run `bumpless host token` on a server, and `bumpless site join` on the next machine.",
	})
	AlarmSiteEven = AlarmSiteIncomplete.defineCause("even", PriorityLow, 0)

	AlarmBackupFailed = defineAlarm(AlarmType{
		ID:       "backup.failed",
		Priority: PriorityLow,
		SiteWide: true,
		Title: "The last backup or verification at the site's target has failed, or no backup was completed within" +
			" twice the scheduled interval.",
		Consequence: "A restore would bring back older data, or none.",
		Remedy: "Remove the cause that the alarm's text gives. Then run `bumpless backup create` and `bumpless backup " +
			"verify`.",
	})
	AlarmBackupUnverified = AlarmBackupFailed.defineCause("verification", PriorityHigh, 0)
	AlarmBackupOverdue    = AlarmBackupFailed.defineCause("overdue", PriorityHigh, time.Minute)

	AlarmMaintenanceOverdue = defineAlarm(AlarmType{
		ID:          "maintenance.overdue",
		Priority:    PriorityHigh,
		Title:       "A host has been out of service, or prepared for a drain, for more than 8 hours.",
		Consequence: "The site has less redundancy, or the standbys cost the host's guests latency.",
		Remedy:      "Finish the work and run `bumpless host resume HOST`.",
	})
	AlarmStillPrepared = AlarmMaintenanceOverdue.defineCause("prepared", PriorityLow, 0)

	AlarmAuditFlooded = defineAlarm(AlarmType{
		ID:       "audit.flooded",
		Priority: PriorityLow,
		Latched:  true,
		Title: "A user, a host or unauthenticated callers have caused more audit entries than their allowance, or " +
			"the trail is 80 % full.",
		Consequence: "Similar events are counted instead of listed, except for an ENGINEER's commands.",
		Remedy:      "Run `bumpless history audit`. Stop the program that sends the requests, or revoke its certificate.",
	})
	AlarmAuditNearlyFull = AlarmAuditFlooded.defineCause("nearly-full", PriorityLow, 0)

	AlarmReplicaBehind = defineAlarm(AlarmType{
		ID:          "replica.behind",
		Priority:    PriorityHigh,
		On:          20 * time.Second,
		HiddenBy:    []AlarmID{AlarmHostUnreachable},
		Title:       "The replica of the guest's disks is out of sync, or its synchronisation is overdue.",
		Consequence: "The guest does not fail over automatically.",
		Remedy:      "Check the LANs and the disks of both servers.",
	})
	AlarmReplicaSyncing = AlarmReplicaBehind.defineCause("syncing", PriorityLow, 10*time.Minute)

	AlarmHostSetup = defineAlarm(AlarmType{
		ID:          "host.setup",
		Priority:    PriorityHigh,
		Title:       "The host could not apply one of its settings.",
		Consequence: "The host is not as safe or as reachable as configured.",
		Remedy:      "Correct the setting that the alarm's text names. `bumpless doctor` and the host's log show more.",
	})
	AlarmConfigLocalFile  = AlarmHostSetup.defineCause("host-file", PriorityHigh, 0)
	AlarmWatchdogTimeout  = AlarmHostSetup.defineCause("watchdog-timeout", PriorityHigh, 0)
	AlarmNoWatchdogDriver = AlarmHostSetup.defineCause("watchdog-driver", PriorityHigh, 0)
	AlarmNoFirewall       = AlarmHostSetup.defineCause("firewall", PriorityHigh, 0)
	AlarmNotHardened      = AlarmHostSetup.defineCause("kernel-settings", PriorityHigh, 0)
	AlarmNoRoute          = AlarmHostSetup.defineCause("route", PriorityHigh, 0)
	AlarmNoFallback       = AlarmHostSetup.defineCause("boot-fallback", PriorityHigh, 0)

	AlarmHostEquipment = defineAlarm(AlarmType{
		ID:       "host.equipment",
		Priority: PriorityLow,
		Title:    "The host runs without a hardware watchdog, or its data partition is not encrypted by a TPM.",
		Consequence: "With softdog, a guest could run twice if the kernel hangs. Without encryption, a stolen disk " +
			"reveals the host's keys.",
		Remedy: "Enable the device in the firmware. Name a watchdog in `hosts[].watchdog`; for a TPM, run " +
			"`data` at the host's console.",
	})
	AlarmSoftdog     = AlarmHostEquipment.defineCause("softdog", PriorityLow, 0)
	AlarmUnencrypted = AlarmHostEquipment.defineCause("unencrypted", PriorityLow, 0)
)
