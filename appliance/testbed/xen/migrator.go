package xen

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"bumpless/migrate/link"
	"bumpless/migrate/migratorapi"
)

// MoverPath is the path in dom0 of the program that runs the migrators (see guests/mover).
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

// Migrator is a migration migrator process that runs in a host's dom0.
type Migrator struct {
	host   *Host
	conn   Conn
	events *json.Decoder
}

// StartMigrator starts a migrator in the directory dir of dom0. The migrator exits when its connection is closed.
func (h *Host) StartMigrator(ctx context.Context, role, dir string, config any) (*Migrator, error) {
	c, err := h.Open(ctx, fmt.Sprintf("mkdir -p %s && cd %s && exec %s migrator %s", dir, dir, MoverPath, role))
	if err != nil {
		return nil, err
	}
	if err := json.NewEncoder(c).Encode(config); err != nil {
		c.Close()
		return nil, err
	}
	return &Migrator{h, c, json.NewDecoder(c)}, nil
}

// Await returns the first event that match accepts, or an error if the migrator finishes first.
// It calls onEvent, unless nil, for every event.
func (g *Migrator) Await(
	onEvent func(migratorapi.Event), match func(migratorapi.Event) bool,
) (migratorapi.Event, error) {
	for {
		var e migratorapi.Event
		if err := g.events.Decode(&e); err != nil {
			return e, fmt.Errorf("host %s: read the migrator's events: %w", g.host.Name, err)
		}
		if onEvent != nil {
			onEvent(e)
		}
		if match(e) {
			return e, nil
		}
		if e.Result != nil && e.Phase == "" {
			return e, errors.New("host " + g.host.Name + ": the migrator has ended: " + e.Result.Reason)
		}
	}
}

// Result waits for the migrator to finish and returns its result. It calls onEvent, unless nil, for every event.
func (g *Migrator) Result(onEvent func(migratorapi.Event)) (migratorapi.Result, error) {
	e, err := g.Await(onEvent, func(e migratorapi.Event) bool { return e.Result != nil && e.Phase == "" })
	if err != nil {
		return migratorapi.Result{}, err
	}
	return *e.Result, nil
}

// Close closes the connection, which stops the migrator if it is still running.
func (g *Migrator) Close() { g.conn.Close() }
