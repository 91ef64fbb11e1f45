package api

import "time"

// The alarms about groups, guests and streams. Each is cleared only after its Off delay, so that an intermittent fault
// raises one alarm instead of many.
var (
	AlarmGroupUnprotected = defineAlarm(AlarmType{
		ID:          "group.unprotected",
		Priority:    PriorityUrgent,
		Essential:   true,
		Title:       "No protection of the bay is known to be able to trip.",
		Consequence: "A fault in the bay is cleared only by backup protection.",
		Remedy:      "Restore one of the protections at once. `bumpless status` gives the reason for each.",
	})
	AlarmGroupOneLeft = defineAlarm(AlarmType{
		ID:       "group.one-left",
		Priority: PriorityHigh,
		HiddenBy: []AlarmID{
			AlarmGuestDown, AlarmGuestSilent, AlarmGuestHeartbeat, AlarmStreamLate,
			AlarmStreamNotValid, AlarmGuestUnknown, AlarmGuestNotOnBus, AlarmGuestInDoubt,
		},
		Title:       "Only one protection of the bay is able to trip.",
		Consequence: "One more failure leaves the bay unprotected.",
		Remedy:      "Restore the protection that the alarm's text names.",
	})
	AlarmGuestDown = defineAlarm(AlarmType{
		ID:          "guest.down",
		Priority:    PriorityUrgent,
		HiddenBy:    []AlarmID{AlarmHostUnreachable, AlarmGuestInDoubt},
		Title:       "The guest should run, but has had no instance for 5 s, or its vCPUs are halted.",
		Consequence: "It does not work, so a protection cannot trip. The priority is high while a partner can.",
		Remedy:      "Run `bumpless guest show GUEST`. If its vCPUs are halted, run `bumpless guest restart GUEST`.",
	})
	AlarmGuestSilent = defineAlarm(AlarmType{
		ID:          "guest.silent",
		Priority:    PriorityUrgent,
		Off:         time.Second,
		HiddenBy:    []AlarmID{AlarmHostUnreachable, AlarmBridgeDisconnected, AlarmGuestNotOnBus, AlarmGuestInDoubt},
		Title:       "None of the guest's streams reaches the station bus.",
		Consequence: "It does not work, so a protection cannot trip. The priority is high while a partner can.",
		Remedy:      "Check its console and its server's connection to the station bus. Restart it if it has hung.",
	})
	AlarmGuestUnknown = defineAlarm(AlarmType{
		ID:          "guest.unknown",
		Priority:    PriorityHigh,
		HiddenBy:    []AlarmID{AlarmHostUnreachable, AlarmBridgeDisconnected, AlarmGuestNotOnBus, AlarmStreamsNotKnown},
		Title:       "No server can observe whether the guest works.",
		Consequence: "It may have failed.",
		Remedy:      "Check its server and the station bus.",
	})
	AlarmGuestHeartbeat = defineAlarm(AlarmType{
		ID:          "guest.heartbeat",
		Priority:    PriorityHigh,
		Off:         time.Second,
		HiddenBy:    []AlarmID{AlarmGuestSilent, AlarmGuestDown},
		Title:       "The guest's application has missed its cycle.",
		Consequence: "It may have failed, even if its streams are on time.",
		Remedy:      "Check its console, and its vCPUs' wait in `bumpless guest show`.",
	})
	AlarmStreamLate = defineAlarm(AlarmType{
		ID:          "stream.late",
		Priority:    PriorityHigh,
		Off:         time.Second,
		HiddenBy:    []AlarmID{AlarmGuestSilent, AlarmBridgeDisconnected},
		Title:       "A GOOSE or Sampled Values stream is late or lost.",
		Consequence: "A trip may not reach its subscribers.",
		Remedy:      "Run `bumpless guest show` on each server, and check the publisher.",
	})
	AlarmStreamNotValid = defineAlarm(AlarmType{
		ID:          "stream.not-valid",
		Priority:    PriorityHigh,
		Off:         time.Second,
		Title:       "A stream is in test mode, simulated or of bad quality.",
		Consequence: "Its subscribers may ignore a trip.",
		Remedy:      "End the test, or check the publisher and its merging unit.",
	})
)
