package passthrough

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"bumpless/iec61850/ether"
)

// makeFunctions creates the virtual functions among the given PCI addresses that do not exist yet.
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
		if err := createVFs(card, count); err != nil {
			problems = errors.Join(problems,
				fmt.Errorf("create %d virtual functions of %s: %w", count, filepath.Base(card), err))
		}
	}
	return problems
}

// createVFs creates count virtual functions on a card. It brings up the card's ports, without which they pass no
// traffic.
func createVFs(card string, count int) error {
	if has := number(card, "sriov_numvfs"); has > 0 {
		return fmt.Errorf("the card already has %d, which guests may be using, "+
			"and their number cannot change while they exist: restart the host", has)
	}
	ports, _ := filepath.Glob(filepath.Join(card, "net/*")) // the pattern is valid, so Glob cannot fail
	for _, port := range ports {
		if err := ether.Up(filepath.Base(port)); err != nil {
			return err
		}
	}
	return os.WriteFile(filepath.Join(card, "sriov_numvfs"), []byte(strconv.Itoa(count)), 0)
}

// cardOf returns the card that would provide a virtual function at the PCI address, and the function's index. card is
// "" if there is none. The addresses derive from the card's (PCI Express base specification, 9.2.1.2 "VF Discovery").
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

// number reads an integer from a sysfs file of the card. It returns 0 if the file cannot be read.
func number(card, file string) int {
	b, err := os.ReadFile(filepath.Join(card, file))
	if err != nil {
		return 0
	}
	n, _ := strconv.ParseUint(strings.TrimSpace(string(b)), 10, 16) // the kernel always writes a valid number
	return int(n)
}

// parseAddress converts DOMAIN:BUS:DEVICE.FUNCTION to an integer in which consecutive functions differ by 1.
func parseAddress(address string) (n int, ok bool) {
	var domain, bus uint16
	var device, function uint8
	_, err := fmt.Sscanf(address, "%04x:%02x:%02x.%1x", &domain, &bus, &device, &function)
	return int(domain)<<16 | int(bus)<<8 | int(device)<<3 | int(function), err == nil
}
