// Package nicfailover gives a guest that a move has brought the network cards of its new host, for which
// ports of the guest have stood in meanwhile (QEMU's docs/system/virtio-net-failover.rst).
//
// QEMU would do it by itself while it loads the guest, as soon as it knows that the guest's driver
// joins port and card (virtio_load, virtio_net_set_features). That is in the stop of a move, which has no
// time for it: a virtual function is reset when it is opened, with 100 ms of waiting (PCI Express base
// specification, 6.6.2 "Function Level Reset"), and all of the guest's RAM is mapped for it. So QEMU is not
// told of the cards until the guest runs. What they are lies in the copy's folder, for a daemon that begins
// anew.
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

// Card that a copy is to have.
type Card struct {
	Address string            `json:"address"` // on the PCI bus
	MAC     string            `json:"mac"`     // of the port that stands in for it
	VLAN    int               `json:"vlan"`    // of that port
	Device  map[string]string `json:"device"`  // what QEMU's command device_add is told, with an "id"
}

const file = "cards.json"

// Keep in the copy's folder what PlugIn will plug in.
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

// PlugIn the cards that are kept in the folder of a copy that runs, by the monitor at that path. Once all
// of them are, nothing is kept any more. QEMU refuses while the guest is moved.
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
		return fmt.Errorf("read which cards the guest gets: %w", err)
	}
	q, err := qmp.Dial(ctx, monitor)
	if err != nil {
		return err
	}
	defer q.Close()
	for _, c := range list {
		if err := plugIn(ctx, q, c); err != nil {
			return fmt.Errorf("give the guest the network card %s: %w", c.Address, err)
		}
	}
	return os.Remove(path)
}

// plugIn a card, unless the guest has it since an earlier attempt.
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
