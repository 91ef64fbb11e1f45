package passthrough

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"bumpless/appliance/host/bridge"
	"bumpless/iec61850/ether"
)

// makeFunctions makes those of the devices that are virtual functions and not there yet.
func makeFunctions(devices string, addresses []string) (problems error) {
	counts := map[string]int{} // by card
	for _, address := range addresses {
		if _, err := os.Stat(filepath.Join(devices, address)); err == nil {
			continue
		}
		if card, index := cardOf(devices, address); card != "" {
			counts[card] = max(counts[card], index+1)
		}
	}
	for card, count := range counts {
		if err := makeOf(card, count); err != nil {
			problems = errors.Join(problems, fmt.Errorf("make %d virtual functions of %s: %w", count, filepath.Base(card), err))
		}
	}
	return problems
}

// makeOf a card so many virtual functions. They send and receive only while the card's own port is up.
func makeOf(card string, count int) error {
	if has := number(card, "sriov_numvfs"); has > 0 {
		return fmt.Errorf("it has %d, which guests may be using, and makes others only when it has none: restart the host", has)
	}
	ports, _ := filepath.Glob(filepath.Join(card, "net/*")) // the pattern is right
	for _, port := range ports {
		if err := ether.Up(filepath.Base(port)); err != nil {
			return err
		}
	}
	return os.WriteFile(filepath.Join(card, "sriov_numvfs"), []byte(strconv.Itoa(count)), 0)
}

// cardOf finds the card that has a virtual function of that address, and which one it is; "" for none.
// The addresses follow from the card's (PCI Express base specification, 9.2.1.2 "VF Discovery").
func cardOf(devices, address string) (card string, index int) {
	wanted, ok := parseAddress(address)
	cards, _ := filepath.Glob(filepath.Join(devices, "*/sriov_totalvfs"))
	for _, file := range cards {
		card := filepath.Dir(file)
		own, fine := parseAddress(filepath.Base(card))
		first, stride := own+number(card, "sriov_offset"), number(card, "sriov_stride")
		for i := range number(card, "sriov_totalvfs") {
			if ok && fine && first+i*stride == wanted {
				return card, i
			}
		}
	}
	return "", 0
}

// number in a card's file; 0 where there is none.
func number(card, file string) int {
	b, err := os.ReadFile(filepath.Join(card, file))
	if err != nil {
		return 0
	}
	n, _ := strconv.ParseUint(strings.TrimSpace(string(b)), 10, 16) // the kernel's digits
	return int(n)
}

// parseAddress makes DOMAIN:BUS:DEVICE.FUNCTION one number, in which functions follow each other.
func parseAddress(address string) (n int, ok bool) {
	var domain, bus uint16
	var device, function uint8
	_, err := fmt.Sscanf(address, "%04x:%02x:%02x.%1x", &domain, &bus, &device, &function)
	return int(domain)<<16 | int(bus)<<8 | int(device)<<3 | int(function), err == nil
}

// noMAC lets a function choose its own address.
const noMAC = "00:00:00:00:00:00"

// Assign a virtual function to a guest: its card gives it that address, and the VLAN, 0 for none, whose
// tag the guest does not see. It has both from its next reset on. Another device keeps what it has, and so
// does one whose card's driver cannot do it: that is an error for a VLAN only, as the guest would be in
// another one.
func Assign(address, mac string, vlan int) error {
	port, number := functionOf(address)
	if port == "" {
		return nil
	}
	if err := bridge.SetFunctionMAC(port, number, mac); err != nil && !errors.Is(err, unix.EOPNOTSUPP) {
		return err
	}
	err := bridge.SetFunctionVLAN(port, number, vlan)
	if vlan == 0 && errors.Is(err, unix.EOPNOTSUPP) {
		return nil
	}
	return err
}

// Release a virtual function whose guest has gone. A card that still had the guest's address would hand it
// all frames for the guest, also those that this host sends: nobody here would reach the guest elsewhere.
func Release(address string) error {
	port, number := functionOf(address)
	if port == "" {
		return nil
	}
	err := bridge.SetFunctionMAC(port, number, noMAC)
	if errors.Is(err, unix.EOPNOTSUPP) {
		return nil
	}
	return err
}

// functionOf finds a virtual function's card: its port, and which function it is. "" for another device.
func functionOf(address string) (port string, number int) {
	card := filepath.Join(devices, address, "physfn")
	ports, _ := filepath.Glob(filepath.Join(card, "net/*")) // the pattern is right
	functions, _ := filepath.Glob(filepath.Join(card, "virtfn*"))
	for _, function := range functions {
		at, err := os.Readlink(function)
		if err != nil || filepath.Base(at) != address || len(ports) == 0 {
			continue
		}
		if number, err := strconv.Atoi(strings.TrimPrefix(filepath.Base(function), "virtfn")); err == nil {
			return filepath.Base(ports[0]), number
		}
	}
	return "", 0
}
