package qemu

import (
	"context"
	"errors"
	"fmt"

	"bumpless/migrate/nbd"
)

func exportID(node string) string { return "export-" + node }

// Export exports the block nodes for writing through QEMU's NBD server, and returns the path of the server's socket.
func (d *Destination) Export(ctx context.Context, nodes []string) (socket string, err error) {
	socket = nbdSocket(d.socket)
	if err := d.giveListener(ctx, socket); err != nil {
		return "", err
	}
	server := map[string]any{"addr": map[string]any{"type": "fd", "data": map[string]string{"str": nbdListener}}}
	if err := d.monitor.Execute(ctx, "nbd-server-start", server, nil); err != nil {
		return "", err
	}
	for _, node := range nodes {
		export := map[string]any{"type": "nbd", "id": exportID(node), "node-name": node, "name": node, "writable": true}
		if err := d.monitor.Execute(ctx, "block-export-add", export, nil); err != nil {
			return "", err
		}
	}
	return socket, nil
}

const nbdListener = "bumpless-nbd"

// giveListener passes QEMU a socket that listens at path, because QEMU's user may not create a socket there.
func (d *Destination) giveListener(ctx context.Context, path string) error {
	l, err := nbd.Listen(path)
	if err != nil {
		return err
	}
	defer l.Close()
	l.SetUnlinkOnClose(false)
	f, err := l.File()
	if err != nil {
		return fmt.Errorf("give QEMU a socket for its disks: %w", err)
	}
	defer f.Close()
	return d.monitor.SendFD(ctx, nbdListener, int(f.Fd()))
}

// StopExport ends the NBD server.
func (d *Destination) StopExport(ctx context.Context) error {
	return d.monitor.Execute(ctx, "nbd-server-stop", nil, nil)
}

// NotExported returns an error if QEMU still exports a disk.
func (d *Destination) NotExported(ctx context.Context) error {
	var left []struct {
		ID string `json:"id"`
	}
	if err := d.monitor.Execute(ctx, "query-block-exports", nil, &left); err != nil {
		return err
	}
	if len(left) > 0 {
		return errors.New("the disks are still exported: " + left[0].ID)
	}
	return nil
}
