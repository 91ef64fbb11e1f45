package rpc

import (
	"context"
	"net/http"

	"bumpless/appliance/api"
	"bumpless/appliance/audit"
)

func serveRecords(s *Server, mux *http.ServeMux, people api.RecordBackend, peers api.RecordHostBackend) {
	serve(s, mux, "records", func(ctx context.Context, _ api.Caller, r api.RecordsRequest) ([]audit.Envelope, error) {
		return people.Records(ctx, r)
	})
	serve(s, mux, "note", people.Note)
	follow(s, mux, "drill", people.Drill, func(text string) api.DrillLine { return api.DrillLine{Phase: "error", Text: text, Final: true} })
	serve(s, mux, "drill/approve", people.ApproveDrill)
	serve(s, mux, "host/approve", func(ctx context.Context, _ api.Caller, r api.HostApproveRequest) (api.Accepted, error) {
		return peers.ApproveHere(ctx, r)
	})
	serve(s, mux, "host/measure", func(ctx context.Context, _ api.Caller, r api.MeasureRequest) (api.MeasureAnswer, error) {
		return peers.Measure(ctx, r)
	})
	serve(s, mux, "host/sign", func(ctx context.Context, c api.Caller, e audit.Envelope) (audit.Signature, error) {
		return peers.Sign(ctx, c.Name, e)
	})
	serve(s, mux, "host/keep", func(ctx context.Context, _ api.Caller, e audit.Envelope) (api.Nothing, error) {
		return peers.Keep(ctx, e)
	})
	serve(s, mux, "host/missed", func(ctx context.Context, _ api.Caller, r api.MissedRequest) ([]audit.Envelope, error) {
		return peers.Missed(ctx, r)
	})
	serve(s, mux, "host/strike", func(ctx context.Context, c api.Caller, r api.StrikeRequest) (api.Nothing, error) {
		return peers.Strike(ctx, c.Name, r)
	})
}

// Records implements Backend, as do the methods below.
func (c *Client) Records(ctx context.Context, r api.RecordsRequest) ([]audit.Envelope, error) {
	return call[[]audit.Envelope](ctx, c, "records", r)
}

// Note appends a person's words to a record.
func (c *Client) Note(ctx context.Context, _ api.Caller, r api.NoteRequest) (api.Accepted, error) {
	return call[api.Accepted](ctx, c, "note", r)
}

// Drill orders a drill and follows it.
func (c *Client) Drill(ctx context.Context, _ api.Caller, r api.DrillRequest, tell func(api.DrillLine)) error {
	return eachLine(ctx, c, "drill", r, tell, func(l api.DrillLine) (bool, string) { return l.Final, failure(l.Phase, l.Text) })
}

// ApproveDrill lets another person's drill begin.
func (c *Client) ApproveDrill(ctx context.Context, _ api.Caller, r api.ApproveRequest) (api.Accepted, error) {
	return call[api.Accepted](ctx, c, "drill/approve", r)
}

// ApproveHere approves a drill that waits on the called host.
func (c *Client) ApproveHere(ctx context.Context, r api.HostApproveRequest) (api.Accepted, error) {
	return call[api.Accepted](ctx, c, "host/approve", r)
}

// Measure asks a host how the station bus heard guests.
func (c *Client) Measure(ctx context.Context, r api.MeasureRequest) (api.MeasureAnswer, error) {
	return call[api.MeasureAnswer](ctx, c, "host/measure", r)
}

// Sign asks a host to sign the calling one's record.
func (c *Client) Sign(ctx context.Context, e audit.Envelope) (audit.Signature, error) {
	return call[audit.Signature](ctx, c, "host/sign", e)
}

// Keep gives a record to a host.
func (c *Client) Keep(ctx context.Context, e audit.Envelope) error {
	_, err := call[api.Nothing](ctx, c, "host/keep", e)
	return err
}

// Missed asks a host for records that the calling one does not have.
func (c *Client) Missed(ctx context.Context, r api.MissedRequest) ([]audit.Envelope, error) {
	return call[[]audit.Envelope](ctx, c, "host/missed", r)
}

// Strike has a drill's fault happen on a host.
func (c *Client) Strike(ctx context.Context, r api.StrikeRequest) error {
	_, err := call[api.Nothing](ctx, c, "host/strike", r)
	return err
}
