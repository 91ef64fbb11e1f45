package main

import (
	"fmt"
	"strconv"
	"strings"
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
		if err := ip(fmt.Sprintf("link set eth0 vf 0 mac %s vlan %d", mac, vlan)); err != nil {
			return err
		}
		return h.start()
	},
	// "realtime" starts the guest as a real-time guest without a card. "threads" prints the threads of its QEMU.
	"realtime": func(h *host, _ []string) error { return h.startRealtime() },
	"threads":  func(h *host, _ []string) error { return h.printThreads() },
}
