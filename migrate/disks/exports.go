package disks

import (
	"context"
	"fmt"
	"net"
	"time"

	"bumpless/migrate/link"
)

// Destination is the part of the destination's hypervisor that disk mirroring needs.
type Destination interface {
	// Export makes the disks writable by NBD on a unix socket and returns the socket's path.
	Export(ctx context.Context, disks []string) (socket string, err error)
	// StopExport removes the exports and stops accepting connections.
	StopExport(ctx context.Context) error
	// NotExported returns an error if a disk is still writable from outside.
	NotExported(ctx context.Context) error
}

// dialTimeout is the timeout for connecting to the local hypervisor's NBD server.
const dialTimeout = 10 * time.Second

// Exports holds the NBD exports of a guest's local disks at the destination.
type Exports struct {
	guest   Destination
	socket  string    // path of the hypervisor's NBD socket
	tunnels []*tunnel // one for each disk; nil until the source has connected
}

// Export asks the hypervisor to export the disks to this process.
func Export(ctx context.Context, guest Destination, disks []string) (*Exports, error) {
	e := &Exports{guest: guest, tunnels: make([]*tunnel, len(disks))}
	if len(disks) == 0 {
		return e, nil
	}
	var err error
	e.socket, err = guest.Export(ctx, disks)
	return e, err
}

// Connect forwards a disk's connection to the hypervisor's NBD server. Disks are numbered from 1.
func (e *Exports) Connect(disk int, c link.Conn, raw *net.TCPConn) error {
	i := disk - 1
	if i >= len(e.tunnels) || e.tunnels[i] != nil {
		return fmt.Errorf("unexpected connection for disk %d of %d", disk, len(e.tunnels))
	}
	t, err := newTunnel(c, raw)
	if err != nil {
		return err
	}
	local, err := net.DialTimeout("unix", e.socket, dialTimeout)
	if err != nil {
		return fmt.Errorf("connect to the hypervisor's NBD server: %w", err)
	}
	e.tunnels[i] = t
	// The forwarding error is ignored, because only the source knows whether its mirror was complete.
	go func() { _ = t.forward(local) }()
	return nil
}

// Missing returns the number of disks for which the source has not connected yet.
func (e *Exports) Missing() (n int) {
	for _, t := range e.tunnels {
		if t == nil {
			n++
		}
	}
	return n
}

// End revokes the source's access to the disks. It must be called before the destination reports that it is ready to
// run the guest, because once the guest runs here, only the guest may write to them.
func (e *Exports) End(ctx context.Context) error {
	if len(e.tunnels) == 0 {
		return nil
	}
	if err := e.guest.StopExport(ctx); err != nil {
		return err
	}
	e.Cut()
	return e.guest.NotExported(ctx)
}

// Cut closes the disks' connections immediately.
func (e *Exports) Cut() {
	if e == nil {
		return
	}
	for _, t := range e.tunnels {
		if t != nil {
			t.cut()
		}
	}
}
