package api

// Requests about the station bus.
var (
	ListStreams = endpoint[StreamsRequest, []GuestStreams](Route{
		Name: "guest/streams", Effect: EffectRead, Roles: everyone,
		Summary: "show the GOOSE and Sampled Values streams of guests",
	})
)

// StreamsRequest asks for one guest's streams, or for all.
type StreamsRequest struct {
	Guest string `json:"guest,omitempty"`
}

// GuestStreams is what a guest publishes, as the answering host hears it on the station bus.
type GuestStreams struct {
	Guest string `json:"guest"`
	// ReadyToTrip: the guest is proved able to trip, so that its partners may be moved.
	ReadyToTrip bool           `json:"ready_to_trip"`
	Streams     []StreamStatus `json:"streams"`
	// VCPUWaitPercent of the last seconds in which the guest's virtual CPUs wanted to run and
	// had no CPU of the host; null on hosts where it does not run.
	VCPUWaitPercent *float64 `json:"vcpu_wait_percent"`
}

// StreamStatus is one GOOSE or Sampled Values stream. Its counters begin with the host's daemon.
type StreamStatus struct {
	Kind string `json:"kind"` // goose, sv; heartbeat, where the guest runs
	Ref  string `json:"ref"`  // gocbRef, svID, or the cycle
	// OfPartner: the guest's partner outside of the site publishes it, not the guest.
	OfPartner bool `json:"of_partner,omitempty"`
	// State is on-time, late, lost, test, simulated, invalid or unknown, and Why says more of
	// all but the first.
	State  string `json:"state"`
	Reason string `json:"reason,omitempty"`
	// LastFrameMs since the last frame; one is due DeadlineMs after it. IntervalMs was between
	// the last two.
	LastFrameMs float64 `json:"last_frame_ms"`
	IntervalMs  float64 `json:"interval_ms"`
	DeadlineMs  float64 `json:"deadline_ms"`
	Frames      uint64  `json:"frames"`
	Missed      uint64  `json:"missed"`   // frames or samples
	Late        uint64  `json:"late"`     // times that a deadline was exceeded
	Restarts    uint64  `json:"restarts"` // of the publisher
}
