package api

// Requests that record a guest.
var (
	Trace = watch[TraceRequest, TraceLine](Route{
		Name: "guest/trace", Effect: EffectOperate, Roles: operators,
		Summary: "record which pages a guest writes; takes one CPU core of the host",
	})
)

// TraceRequest records what a guest of the asked host dirties.
type TraceRequest struct {
	Guest   string `json:"guest"`
	Seconds int    `json:"seconds"` // from the end of the first pass over its memory
}

// TraceLine is a line about a recording; the last one is Final. The guest runs on
// all the time.
type TraceLine struct {
	// Phase is connect, stream or file.
	Phase string `json:"phase"`
	// Pass over the guest's memory, from 1, and the pages that it brought.
	Pass  uint32 `json:"pass,omitempty"`
	Pages int    `json:"pages,omitempty"`
	// Chunk of the trace's file (migrate/replay), in order.
	Chunk []byte `json:"chunk,omitempty"`
	Final bool   `json:"final,omitempty"` // nothing more comes
}

// MaxTraceSeconds bounds a recording.
const MaxTraceSeconds = 600
