package api

import "time"

// The alarms about the UEFI variables and TPM state of guests.
var (
	AlarmFirmwareUnsaved = defineAlarm(AlarmType{
		ID:          "guest.firmware-unsaved",
		Priority:    PriorityHigh,
		On:          5 * time.Second,
		HiddenBy:    []AlarmID{AlarmHostUnreachable, AlarmNoLeader, AlarmNoLease},
		Title:       "The host cannot save a change of the guest's UEFI variables or TPM state.",
		Consequence: "On another server, the guest would start without that change.",
		Remedy:      "Remove the cause that the alarm's text gives.",
	})
	AlarmFirmwareUnreadable = defineAlarm(AlarmType{
		ID:          "guest.firmware-unreadable",
		Priority:    PriorityHigh,
		On:          10 * time.Second,
		Title:       "The server cannot decrypt the guest's UEFI variables and TPM state.",
		Consequence: "The guest cannot start on that server.",
		Remedy:      "Start another server. If all are lost, restore a backup, or run `bumpless guest reset-firmware GUEST`.",
	})
	AlarmFirmwareSetAside = defineAlarm(AlarmType{
		ID:          "guest.firmware-set-aside",
		Priority:    PriorityHigh,
		Latched:     true,
		Title:       "The host has UEFI variables or TPM state that were never saved, and the guest went on without them.",
		Consequence: "The guest may lack a boot entry or a key.",
		Remedy:      "If so, stop the guest, and run `bumpless guest reset-firmware GUEST --to NAME` on that host.",
	})
)
