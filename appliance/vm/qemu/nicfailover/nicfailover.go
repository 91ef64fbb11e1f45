// Package nicfailover hot-plugs the destination's network cards into a guest after a move. During the move, the
// guest's standby ports replace the cards (QEMU's docs/system/virtio-net-failover.rst).
//
// QEMU would plug the cards in while it loads the guest, as soon as it sees that the guest's driver supports
// failover (virtio_load, virtio_net_set_features). That happens during the blackout, and is too slow for it. Opening a
// virtual function resets it, with a wait of 100 ms (PCI Express base specification, 6.6.2 "Function Level Reset"),
// and maps all of the guest's RAM. The cards are therefore hidden from QEMU until the guest runs. The list of
// pending cards is stored in the instance's directory, so that it survives a restart of the daemon.
package nicfailover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"bumpless/appliance/host/passthrough"
	"bumpless/migrate/qmp"
)

// Card is a host network card to plug into an instance.
type Card struct {
	Address string            `json:"address"` // PCI address
	MAC     string            `json:"mac"`     // MAC address of the card's standby port
	VLAN    int               `json:"vlan"`    // VLAN of the standby port
	Device  map[string]string `json:"device"`  // arguments of QEMU's device_add, including "id"
}

const file = "cards.json"

// Keep stores the list of cards in the instance's directory, for a later PlugIn.
func Keep(folder string, list []Card) error {
	if len(list) == 0 {
		return nil
	}
	b, err := json.Marshal(list)
	if err == nil {
		err = os.WriteFile(filepath.Join(folder, file), b, 0o600)
	}
	return err
}

// PlugIn hot-plugs the cards stored in a running instance's directory, through the QMP socket at monitor. It deletes
// the list once all cards are plugged in. QEMU rejects the operation while the guest is being moved.
func PlugIn(ctx context.Context, folder, monitor string) error {
	path := filepath.Join(folder, file)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var list []Card
	if err == nil {
		err = json.Unmarshal(b, &list)
	}
	if err != nil {
		return fmt.Errorf("read the guest's pending network cards: %w", err)
	}
	q, err := qmp.Dial(ctx, monitor)
	if err != nil {
		return err
	}
	defer q.Close()
	for _, c := range list {
		if err := plugIn(ctx, q, c); err != nil {
			return fmt.Errorf("plug the network card %s into the guest: %w", c.Address, err)
		}
	}
	return os.Remove(path)
}

// plugIn hot-plugs one card, unless an earlier attempt has already added it.
func plugIn(ctx context.Context, q *qmp.Client, c Card) error {
	var devices []struct {
		Name string `json:"name"`
	}
	if err := q.Execute(ctx, "qom-list", map[string]string{"path": "/machine/peripheral"}, &devices); err != nil {
		return err
	}
	for _, d := range devices {
		if d.Name == c.Device["id"] {
			return nil
		}
	}
	if err := passthrough.Assign(c.Address, c.MAC, c.VLAN); err != nil {
		return err
	}
	return q.Execute(ctx, "device_add", c.Device, nil)
}
