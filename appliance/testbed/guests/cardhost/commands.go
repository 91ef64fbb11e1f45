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

const epoch = 1 // number that identifies the guest's only instance

// commands maps the names of the serial port's commands to their handlers.
var commands = map[string]func(h *host, words []string) error{
	// "alone VLAN" starts the guest with the passed-through card as its only port, in that VLAN.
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
	// "start" starts the guest with its card and a standby virtio port.
	"start": func(h *host, _ []string) error { return h.start() },
	// "realtime" starts the guest as a real-time guest without a card. "threads" prints the threads of its QEMU.
	"realtime": func(h *host, _ []string) error { return h.startRealtime() },
	"threads":  func(h *host, _ []string) error { return h.printThreads() },
	// The command "take" unplugs the guest's network card, as the start of a move does. "give" plugs it in again, as a
	// cancelled move does.
	"take": func(h *host, _ []string) error { return h.take() },
	"give": func(h *host, _ []string) error { return h.source.Cancel() },
}

// take unplugs the guest's card by beginning a move.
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
