package xen

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"bumpless/migrate/gatewayapi"
	"bumpless/migrate/link"
)

// MoverPath is the path in dom0 of the program that runs the gateways (see guests/mover).
const MoverPath = "/bin/mover"

// PutMover copies the mover program and the TLS files into dom0. It returns the paths of the TLS files there.
func (h *Host) PutMover(ctx context.Context, dir string, files link.Files) (link.Files, error) {
	program, err := Compile(ctx, filepath.Join(dir, "mover"), "testbed/guests/mover")
	if err != nil {
		return files, err
	}
	if err := h.Put(ctx, MoverPath, program); err != nil {
		return files, err
	}
	for _, path := range []*string{&files.Cert, &files.Key, &files.CA} {
		data, err := os.ReadFile(*path)
		if err != nil {
			return files, err
		}
		*path = filepath.Join("/etc/move", filepath.Base(*path))
		if err := h.Put(ctx, *path, data); err != nil {
			return files, err
		}
	}
	_, err = h.Run(ctx, "chmod 755 "+MoverPath)
	return files, err
}

// Gateway is a migration gateway process that runs in a host's dom0.
type Gateway struct {
	host   *Host
	conn   Conn
	events *json.Decoder
}

// StartGateway starts a gateway in the directory dir of dom0. The gateway exits when its connection is closed.
func (h *Host) StartGateway(ctx context.Context, role, dir string, config any) (*Gateway, error) {
	c, err := h.Open(ctx, fmt.Sprintf("mkdir -p %s && cd %s && exec %s gateway %s", dir, dir, MoverPath, role))
	if err != nil {
		return nil, err
	}
	if err := json.NewEncoder(c).Encode(config); err != nil {
		c.Close()
		return nil, err
	}
	return &Gateway{h, c, json.NewDecoder(c)}, nil
}

// Await returns the first event that match accepts, or an error if the gateway finishes first.
// It calls onEvent, unless nil, for every event.
func (g *Gateway) Await(onEvent func(gatewayapi.Event), match func(gatewayapi.Event) bool) (gatewayapi.Event, error) {
	for {
		var e gatewayapi.Event
		if err := g.events.Decode(&e); err != nil {
			return e, fmt.Errorf("host %s: read the gateway's events: %w", g.host.Name, err)
		}
		if onEvent != nil {
			onEvent(e)
		}
		if match(e) {
			return e, nil
		}
		if e.Result != nil && e.Phase == "" {
			return e, errors.New("host " + g.host.Name + ": the gateway has ended: " + e.Result.Reason)
		}
	}
}

// Result waits for the gateway to finish and returns its result. It calls onEvent, unless nil, for every event.
func (g *Gateway) Result(onEvent func(gatewayapi.Event)) (gatewayapi.Result, error) {
	e, err := g.Await(onEvent, func(e gatewayapi.Event) bool { return e.Result != nil && e.Phase == "" })
	if err != nil {
		return gatewayapi.Result{}, err
	}
	return *e.Result, nil
}

// Close closes the connection, which stops the gateway if it is still running.
func (g *Gateway) Close() { g.conn.Close() }
