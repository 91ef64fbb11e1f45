package rpc

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"bumpless/appliance/api"
)

// frame is one line of the response to an api.Watch. The last frame has End or Error, so that the client can
// distinguish a complete response from a broken connection.
type frame struct {
	Line  json.RawMessage `json:"line,omitempty"`
	Error *api.Refusal    `json:"error,omitempty"`
	End   bool            `json:"end,omitempty"`
}

// serveWatch writes a frame for each line of the handler. An error before the first line is an HTTP error.
func serveWatch(w http.ResponseWriter, r *http.Request, session *api.Session, route *api.Route, request []byte) {
	out, control, started := json.NewEncoder(w), http.NewResponseController(w), false
	send := func(f frame) {
		if !started {
			started = true
			w.Header().Set("Content-Type", "application/jsonl")
		}
		// A client that stops reading must not keep its session. If the deadline cannot be set, the write fails too.
		_ = control.SetWriteDeadline(time.Now().Add(idleTimeout))
		_ = out.Encode(f) // if the caller went away, the context of the request ends
		_ = control.Flush()
	}
	err := session.Watch(r.Context(), route, request, func(line []byte) error {
		send(frame{Line: line})
		return nil
	})
	switch refusal, refused := err.(*api.Refusal); { // no errors.As: a wrapped refusal must keep its full text
	case r.Context().Err() != nil: // the response is incomplete, whatever the handler returned
	case err == nil:
		send(frame{End: true})
	case !started:
		fail(w, err)
	case refused:
		send(frame{Error: refusal})
	default:
		send(frame{Error: &api.Refusal{Code: failedCode, Text: api.ErrorText(err)}})
	}
}

// Watch implements api.Conn.
func (c *Client) Watch(ctx context.Context, route *api.Route, request []byte, onLine func([]byte) error) error {
	response, err := c.startWatch(ctx, route, request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(make([]byte, 0, 64<<10), maxResponse)
	for lines.Scan() {
		var f frame
		if err := json.Unmarshal(lines.Bytes(), &f); err != nil {
			return fmt.Errorf("%s on %s: %w", route.Name, c.name, api.ConnectionError(err))
		}
		switch {
		case f.End:
			return nil
		case f.Error != nil && f.Error.Code == failedCode:
			return errors.New(f.Error.Text)
		case f.Error != nil:
			return f.Error
		}
		if err := onLine(f.Line); err != nil {
			return err
		}
	}
	if err = lines.Err(); err == nil {
		err = io.ErrUnexpectedEOF
	}
	return fmt.Errorf("%s on %s: %w", route.Name, c.name, api.ConnectionError(err))
}

// startWatch sends the request over a single path, because a slow watch looks the same as a lost one. If the host has
// several paths, a status request first finds a path that works.
func (c *Client) startWatch(ctx context.Context, route *api.Route, request []byte) (*http.Response, error) {
	if len(c.paths) > 1 {
		if _, err := api.GetStatus.Call(ctx, c, api.Nothing{}); err != nil {
			return nil, err
		}
	}
	p := c.preferredPaths()[0]
	response, err := p.post(ctx, p.longLived, route, rand.Text(), request)
	if err != nil {
		return nil, c.connectionError(route, err)
	}
	if response.StatusCode == http.StatusOK {
		return response, nil
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxBody))
	if err != nil {
		return nil, c.connectionError(route, err)
	}
	return nil, c.responseError(route, answer{status: response.StatusCode, text: response.Status, body: text})
}
