package api

// Endpoints for the station bus.
var (
	ListStreams = endpoint[StreamsRequest, []GuestStreams](Route{
		Name: "guest/streams", Effect: EffectRead, Hosts: hosts,
		Summary: "show the GOOSE and Sampled Values streams of guests",
	})
)

// StreamsRequest asks for one guest's streams, or for all.
type StreamsRequest struct {
	Guest string `json:"guest,omitempty"`
}

// GuestStreams lists the streams that a guest publishes, as the answering host receives them on the station bus.
type GuestStreams struct {
	Guest string `json:"guest"`
	// ReadyToTrip is true if the guest is known to be able to trip. Its redundant partners may then be moved.
	ReadyToTrip bool           `json:"ready_to_trip"`
	Streams     []StreamStatus `json:"streams"`
	// VCPUWaitPercent is the share of the last few seconds in which the guest's vCPUs were runnable but had no host
	// CPU. It is null if the guest does not run on the answering host.
	VCPUWaitPercent *float64 `json:"vcpu_wait_percent"`
}

// StreamStatus is the state of one GOOSE or Sampled Values stream. Its counters start at 0 when the daemon starts.
type StreamStatus struct {
	Kind string `json:"kind"` // goose or sv; also heartbeat on the guest's own host
	Ref  string `json:"ref"`  // the gocbRef or svID of a stream, or the cycle time of a heartbeat
	// Number is the stream's stable number, which never shifts and is the same on every host. A heartbeat has none.
	Number int `json:"number,omitempty"`
	// OfPartner is true if the publisher is the guest's partner outside the site, not the guest itself.
	OfPartner bool `json:"of_partner,omitempty"`
	// State is on-time, late, lost, test, simulated, invalid or unknown. Reason gives details for every state except
	// on-time.
	State  string `json:"state"`
	Reason string `json:"reason,omitempty"`
	// LastFrameMs is the time since the last frame. The next frame is due DeadlineMs after the last. IntervalMs is the
	// time between the last two frames. All are in milliseconds.
	LastFrameMs float64 `json:"last_frame_ms"`
	IntervalMs  float64 `json:"interval_ms"`
	DeadlineMs  float64 `json:"deadline_ms"`
	Frames      uint64  `json:"frames"`
	Missed      uint64  `json:"missed"`   // number of missing frames or samples
	Late        uint64  `json:"late"`     // number of missed deadlines
	Restarts    uint64  `json:"restarts"` // number of restarts of the publisher
}
