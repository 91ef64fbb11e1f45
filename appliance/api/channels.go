package api

import "time"

// Endpoints that test the channels through which alarms leave the site.
var (
	TestAlarms = endpoint[AlarmTestRequest, AlarmTestResult](Route{
		Name: "alarm/test", Effect: EffectOperate,
		Summary: "raise a test alarm, and report how far it has come on each channel of each host",
	})
	PeerChannels = endpoint[Subject, []Channel](Route{
		Name: "peer/channels", Effect: EffectInternal, Hosts: hosts,
		Summary: "report how far the test alarm with this subject has come on each channel of this host",
	})
)

// AlarmTest is the alarm that TestAlarms raises. Its subject is the host that was asked, and the name of the test.
var AlarmTest = defineAlarm(AlarmType{
	ID:          "alarm.test",
	Priority:    PriorityLow,
	Essential:   true,
	Title:       "TEST: a user is testing the alarm channels.",
	Consequence: "None. Each alarm contact drops for 3 s.",
	Remedy:      "Check that the control centre has received this alarm. It clears by itself.",
})

// Limits of the time for which a test alarm stands. The default outlasts the usual intervals of polling.
const (
	MinAlarmTest     = 5 * time.Second
	DefaultAlarmTest = time.Minute
	MaxAlarmTest     = 10 * time.Minute
)

// AlarmTestRequest asks for a test alarm that stands for ForMs, or for DefaultAlarmTest if ForMs is 0. DryRun only
// lists the channels.
type AlarmTestRequest struct {
	ForMs  int64 `json:"for_ms,omitempty"`
	DryRun bool  `json:"dry_run,omitempty"`
}

// AlarmTestResult is the response to an AlarmTestRequest.
type AlarmTestResult struct {
	// Subject is the subject of the test alarm. It is empty after a dry run.
	Subject  Subject   `json:"subject"`
	ForMs    int64     `json:"for_ms"`
	Channels []Channel `json:"channels"`
}

// Channel is a front end that is enabled on a host. Name is empty if the host did not answer.
type Channel struct {
	Host  string       `json:"host"`
	Name  string       `json:"name"`
	State ChannelState `json:"state"`
	// Detail explains the state to operators.
	Detail string `json:"detail,omitempty"`
}

// ChannelState is how far a test alarm has come on a channel.
type ChannelState string

// The states of a channel.
const (
	ChannelConfigured ChannelState = "configured" // no test was made, and no fault is known
	ChannelWaiting    ChannelState = "waiting"    // the alarm has not come as far as it should
	ChannelFailed     ChannelState = "failed"     // the front end reports a fault, or its host does not answer
	ChannelTaken      ChannelState = "taken"      // the front end has the alarm, and cannot know who has seen it
	ChannelSent       ChannelState = "sent"       // the alarm was written to a receiver that sends no confirmations
	ChannelDelivered  ChannelState = "delivered"  // the receiver has confirmed the alarm
)

// Bad reports whether the state fails a test.
func (s ChannelState) Bad() bool { return s == ChannelWaiting || s == ChannelFailed }
