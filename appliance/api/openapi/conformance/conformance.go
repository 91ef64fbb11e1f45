// Package conformance checks requests and responses against the OpenAPI description, with an independent library. Only
// tests use it.
package conformance

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/getkin/kin-openapi/openapi3"

	"bumpless/appliance/api"
	"bumpless/appliance/api/openapi"
)

// Checker holds the parsed description.
type Checker struct{ doc *openapi3.T }

// Load parses the description, and returns an error unless it is valid OpenAPI.
func Load(ctx context.Context) (*Checker, error) {
	doc, err := openapi3.NewLoader().LoadFromData([]byte(openapi.Description))
	if err != nil {
		return nil, fmt.Errorf("parse the OpenAPI description: %w", err)
	}
	if err := doc.Validate(ctx); err != nil {
		return nil, fmt.Errorf("validate the OpenAPI description: %w", err)
	}
	return &Checker{doc}, nil
}

func (c *Checker) operation(r *api.Route) (*openapi3.Operation, error) {
	path := c.doc.Paths.Value("/v1/" + r.Name)
	if path == nil {
		return nil, fmt.Errorf("%s is not described", r.Name)
	}
	return path.Post, nil
}

// Request returns an error unless body is a valid request for the route.
func (c *Checker) Request(r *api.Route, body []byte) error {
	op, err := c.operation(r)
	if err != nil {
		return err
	}
	return check(r, op.RequestBody.Value.Content.Get("application/json"), body)
}

// Response returns an error unless the description allows the response. For a Watch, body is one line.
func (c *Checker) Response(r *api.Route, status int, contentType string, body []byte) error {
	op, err := c.operation(r)
	if err != nil {
		return err
	}
	response := op.Responses.Status(status)
	if response == nil {
		return fmt.Errorf("%s: status %d is not described", r.Name, status)
	}
	return check(r, response.Value.Content.Get(contentType), body)
}

func check(r *api.Route, media *openapi3.MediaType, body []byte) error {
	if media == nil {
		return fmt.Errorf("%s: the content type is not described", r.Name)
	}
	var value any
	err := json.Unmarshal(body, &value)
	if err == nil {
		err = media.Schema.Value.VisitJSON(value)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", r.Name, err)
	}
	return nil
}

// Conn returns a connection that passes requests to conn, and fails if a request or a response does not match the
// description.
func (c *Checker) Conn(conn api.Conn) api.Conn { return checkedConn{c, conn} }

type checkedConn struct {
	checker *Checker
	conn    api.Conn
}

// ErrMismatch is wrapped by the errors with which a connection reports a difference from the description.
var ErrMismatch = errors.New("the OpenAPI description does not match")

func mismatch(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrMismatch, err)
}

func (c checkedConn) Call(ctx context.Context, r *api.Route, request []byte) ([]byte, error) {
	if err := c.checker.Request(r, request); err != nil {
		return nil, mismatch(err)
	}
	response, err := c.conn.Call(ctx, r, request)
	if err != nil {
		return nil, err
	}
	return response, mismatch(c.checker.Response(r, 200, "application/json", response))
}

func (c checkedConn) Watch(ctx context.Context, r *api.Route, request []byte, onLine func([]byte) error) error {
	if err := c.checker.Request(r, request); err != nil {
		return mismatch(err)
	}
	return c.conn.Watch(ctx, r, request, func(line []byte) error {
		if err := c.checker.Response(r, 200, "application/jsonl", fmt.Appendf(nil, `{"line":%s}`, line)); err != nil {
			return mismatch(err)
		}
		return onLine(line)
	})
}

func (c checkedConn) Open(ctx context.Context, r *api.Route, request []byte) (io.ReadWriteCloser, error) {
	if err := c.checker.Request(r, request); err != nil {
		return nil, mismatch(err)
	}
	return c.conn.Open(ctx, r, request)
}
