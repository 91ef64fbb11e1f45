package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// Nothing is an empty request or response.
type Nothing struct{}

// Conn carries JSON-encoded requests to one daemon on behalf of one caller. *rpc.Client implements it over the network,
// and *Session in the same process. Use it through Endpoint.Call, Watch.Call and Stream.Open.
type Conn interface {
	// Call sends a request and returns the response.
	Call(ctx context.Context, r *Route, request []byte) ([]byte, error)
	// Watch sends a request and calls onLine for each line of the response. It stops if onLine returns an error.
	Watch(ctx context.Context, r *Route, request []byte, onLine func([]byte) error) error
	// Open sends a request and returns a byte stream to its handler. ctx bounds only the opening.
	Open(ctx context.Context, r *Route, request []byte) (io.ReadWriteCloser, error)
}

// Endpoint is a request with one response.
type Endpoint[In, Out any] struct{ *Route }

func endpoint[In, Out any](r Route) Endpoint[In, Out] {
	return Endpoint[In, Out]{declare[In, Out](KindEndpoint, r)}
}

// Call sends the request and returns the response. If the daemon refuses the request, the error is a *Refusal.
func (e Endpoint[In, Out]) Call(ctx context.Context, conn Conn, in In) (Out, error) {
	var out Out
	request, err := e.encode(in)
	if err != nil {
		return out, err
	}
	response, err := conn.Call(ctx, e.Route, request)
	if err != nil {
		return out, err
	}
	err = e.decodeResponse(response, &out)
	return out, err
}

func (e Endpoint[In, Out]) bind(handle func(context.Context, Caller, In) (Out, error)) handler {
	return handler{route: e.Route, call: func(ctx context.Context, by Caller, request []byte) ([]byte, error) {
		in, err := decodeRequest[In](request)
		if err != nil {
			return nil, err
		}
		out, err := handle(ctx, by, in)
		if err != nil {
			return nil, err
		}
		return e.encode(out)
	}}
}

// Watch is a request whose response is a sequence of lines.
type Watch[In, Line any] struct{ *Route }

func watch[In, Line any](r Route) Watch[In, Line] {
	return Watch[In, Line]{declare[In, Line](KindWatch, r)}
}

// Call sends the request and calls onLine for each line. It returns when the handler returns or ctx ends.
func (w Watch[In, Line]) Call(ctx context.Context, conn Conn, in In, onLine func(Line)) error {
	request, err := w.encode(in)
	if err != nil {
		return err
	}
	return conn.Watch(ctx, w.Route, request, func(b []byte) error {
		var line Line
		if err := w.decodeResponse(b, &line); err != nil {
			return err
		}
		onLine(line)
		return nil
	})
}

func (w Watch[In, Line]) bind(handle func(context.Context, Caller, In, func(Line)) error) handler {
	return handler{
		route: w.Route,
		valid: func(request []byte) bool { return decodeInto(request, new(In)) == nil },
		watch: func(ctx context.Context, by Caller, request []byte, onLine func([]byte) error) error {
			in, err := decodeRequest[In](request)
			if err != nil {
				return err
			}
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			var lost error // the first line that could not be delivered ends the watch
			err = handle(ctx, by, in, func(line Line) {
				if lost != nil {
					return
				}
				var b []byte
				if b, lost = w.encode(line); lost == nil {
					lost = onLine(b)
				}
				if lost != nil {
					cancel()
				}
			})
			if lost != nil {
				return lost
			}
			return err
		},
	}
}

// Stream is a request that turns its connection into a byte stream in both directions.
type Stream[In any] struct{ *Route }

func stream[In any](r Route) Stream[In] { return Stream[In]{declare[In, Nothing](KindStream, r)} }

// Open sends the request and returns the stream, which the caller must close. ctx bounds only the opening.
func (s Stream[In]) Open(ctx context.Context, conn Conn, in In) (io.ReadWriteCloser, error) {
	request, err := s.encode(in)
	if err != nil {
		return nil, err
	}
	return conn.Open(ctx, s.Route, request)
}

func (s Stream[In]) bind(handle func(context.Context, Caller, In) (func(io.ReadWriteCloser), error)) handler {
	return handler{
		route: s.Route,
		accept: func(ctx context.Context, by Caller, request []byte) (func(io.ReadWriteCloser), error) {
			in, err := decodeRequest[In](request)
			if err != nil {
				return nil, err
			}
			return handle(ctx, by, in)
		},
	}
}

func (r *Route) encode(value any) ([]byte, error) {
	b, err := json.Marshal(value)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", r.Name, err)
	}
	return b, nil
}

// decodeResponse ignores unknown fields, which a newer daemon may send.
func (r *Route) decodeResponse(b []byte, into any) error {
	if err := json.Unmarshal(b, into); err != nil {
		return fmt.Errorf("%s: invalid response: %w", r.Name, err)
	}
	return nil
}

// decodeRequest rejects unknown fields and trailing data: an older daemon must never ignore a field such as dry_run.
func decodeRequest[In any](request []byte) (in In, err error) {
	err = decodeInto(request, &in)
	return in, err
}

func decodeInto(request []byte, into any) (err error) {
	d := json.NewDecoder(bytes.NewReader(request))
	d.DisallowUnknownFields()
	if err = d.Decode(into); err == nil {
		if _, err = d.Token(); errors.Is(err, io.EOF) {
			return nil
		} else if err == nil {
			err = errors.New("data follows the request")
		}
	}
	return Refusef("malformed", "invalid request: %v", err)
}
