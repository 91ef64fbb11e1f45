package api

import "time"

// MaintenanceLimit is how long a host may be out of service before AlarmMaintenanceOverdue is raised.
const MaintenanceLimit = 8 * time.Hour

// The alarms about maintenance and about the placement of guests.
var (
	AlarmGroupSharesHost = defineAlarm(AlarmType{
		ID:          "group.shares-host",
		Priority:    PriorityHigh,
		Title:       "Partners run on the same server.",
		Consequence: "The loss of that server would stop them together.",
		Remedy: "Return another server to service. The leader then separates them. " +
			"If it does not, run `bumpless guest show GUEST`.",
	})
	AlarmCannotLose = defineAlarm(AlarmType{
		ID:       "site.cannot-lose",
		Priority: PriorityHigh,
		On:       15 * time.Second,
		Off:      time.Second,
		HiddenBy: []AlarmID{AlarmNoLeader},
		Title: "A guest that is meant to fail over could not, although all hosts are in service. " +
			"A replica or a partner that is missing has its own alarm.",
		Consequence: "The guest would stay down if its server were lost.",
		Remedy:      "Free memory or CPUs on another server, or repair the fence device. See the alarm's text.",
	})
	AlarmCannotStart = defineAlarm(AlarmType{
		ID:          "guest.no-reserve",
		Priority:    PriorityHigh,
		On:          5 * time.Second,
		Off:         time.Second,
		HiddenBy:    []AlarmID{AlarmNoLeader, AlarmBridgeDisconnected},
		Title:       "A guest's own server, or every server that could take it over, lacks something that it needs.",
		Consequence: "The guest keeps running, but would not restart or fail over there, and cannot be moved there.",
		Remedy:      "Provide the file, storage, program or device that the alarm's text names.",
	})
	AlarmDrainStalled = defineAlarm(AlarmType{
		ID:          "drain.stalled",
		Priority:    PriorityHigh,
		On:          10 * time.Second,
		Off:         time.Second,
		HiddenBy:    []AlarmID{AlarmNoLeader, AlarmHostUnreachable},
		Title:       "A host is being drained, but its remaining guests cannot move, or their moves keep failing.",
		Consequence: "The host still runs guests and must not be switched off.",
		Remedy:      "Remove the obstacle that the alarm's text names, or run `bumpless operation cancel HOST`.",
	})
)
