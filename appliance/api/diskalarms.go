package api

import "time"

// The alarms about the images of guests' disks.
var (
	AlarmDiskUnusable = defineAlarm(AlarmType{
		ID:          "disk.unusable",
		Priority:    PriorityHigh,
		On:          2 * time.Second,
		Title:       "The host's image of the guest's disk is missing, outdated, changed, or another file.",
		Consequence: "The guest does not start on this host.",
		Remedy:      "Run `bumpless disk list`, and follow the alarm's text.",
	})
	AlarmDiskSetAside = defineAlarm(AlarmType{
		ID:          "disk.set-aside",
		Priority:    PriorityLow,
		Title:       "An image that may have unique data was set aside.",
		Consequence: "The guest lacks that data, and the file takes up space.",
		Remedy:      "Put the file back with `bumpless restore`, or delete it with `bumpless disk delete`.",
	})
)
