package testbed

import (
	"context"
	"fmt"
	"path/filepath"

	"bumpless/appliance/vm"
	"bumpless/migrate/qmp"
)

// Halt halts the vCPUs of a guest without its daemon's knowledge, as QEMU does after an error of KVM.
func (c *Cluster) Halt(ctx context.Context, host, guest string) error {
	sockets, _ := filepath.Glob(filepath.Join(filepath.Dir(c.Socket(host)), "*", guest+".*", vm.MoveSocket))
	if len(sockets) != 1 {
		return fmt.Errorf("guest %s has the monitors %q on %s; want one", guest, sockets, host)
	}
	q, err := qmp.Dial(ctx, sockets[0])
	if err != nil {
		return err
	}
	defer q.Close()
	return q.Execute(ctx, "stop", nil, nil)
}
