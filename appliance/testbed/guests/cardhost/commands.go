package main

import (
	"context"
	"strconv"
	"strings"
	"time"

	"bumpless/appliance/host/passthrough"
	"bumpless/appliance/vm"
	"bumpless/migrate/qemu"
)

const epoch = 1 // of the guest's only copy

// orders that the host is given, by their names.
var orders = map[string]func(h *host, words []string) error{
	// alone VLAN: starts the guest with nothing but its card, in that VLAN.
	"alone": func(h *host, words []string) error {
		vlan, err := strconv.Atoi(strings.Join(words, " "))
		if err != nil {
			return err
		}
		spec := relay
		spec.Ports = nil
		h.runner.SetSpecs(map[string]vm.Spec{spec.Name: spec})
		if err := passthrough.Assign(function, mac, vlan); err != nil {
			return err
		}
		return h.start()
	},
	// start: the guest, with a port that stands in for its card.
	"start": func(h *host, _ []string) error { return h.start() },
	// realtime: starts the guest without a card, as a protection; threads: prints those of its QEMU.
	"realtime": func(h *host, _ []string) error { return h.startRealtime() },
	"threads":  func(h *host, _ []string) error { return h.printThreads() },
	// take the card away as a move does, and give it back as a move that is called off.
	"take": func(h *host, _ []string) error { return h.take() },
	"give": func(h *host, _ []string) error { return h.source.Cancel() },
}

// take the card away.
func (h *host) take() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	h.source = qemu.NewSource(h.runner.MoveSocket(relay.Name, epoch))
	if err := h.source.Check(ctx); err != nil {
		return err
	}
	if err := h.source.Configure(ctx, false); err != nil {
		return err
	}
	_, err := h.source.Begin(ctx)
	return err
}
