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

// MoverPath of the program that has the gateways, in dom0.
const MoverPath = "/bin/mover"

// PutMover puts the gateways' program and a certificate into dom0, and returns where the certificate is.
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

// Gateway of a move, in dom0 of a host.
type Gateway struct {
	host   *Host
	conn   Conn
	events *json.Decoder
}

// StartGateway in a directory of its own. It ends with the connection.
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

// Await an event, or the end. told is called for each; nil is allowed.
func (g *Gateway) Await(told func(gatewayapi.Event), match func(gatewayapi.Event) bool) (gatewayapi.Event, error) {
	for {
		var e gatewayapi.Event
		if err := g.events.Decode(&e); err != nil {
			return e, fmt.Errorf("host %s: read the gateway's events: %w", g.host.Name, err)
		}
		if told != nil {
			told(e)
		}
		if match(e) {
			return e, nil
		}
		if e.Result != nil && e.Phase == "" {
			return e, errors.New("host " + g.host.Name + ": the gateway has ended: " + e.Result.Reason)
		}
	}
}

// Result of the gateway.
func (g *Gateway) Result(told func(gatewayapi.Event)) (gatewayapi.Result, error) {
	e, err := g.Await(told, func(e gatewayapi.Event) bool { return e.Result != nil && e.Phase == "" })
	if err != nil {
		return gatewayapi.Result{}, err
	}
	return *e.Result, nil
}

// Close ends the gateway, if it has not ended.
func (g *Gateway) Close() { g.conn.Close() }
