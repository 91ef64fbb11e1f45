package bridge

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"
)

// The kernel understands what it is told of a virtual function, and asks the card's driver: that of a
// cable between two namespaces has none. TestE2EAGuestIsHeardByAVirtualFunctionOfItsHostsCard has a card
// that obeys.
func TestACardsDriverIsAskedToChangeAVirtualFunction(t *testing.T) {
	newBridge(t)
	for what, err := range map[string]error{
		"SetFunctionMAC()":  SetFunctionMAC("up0", 1, "52:54:00:00:01:01"),
		"SetFunctionVLAN()": SetFunctionVLAN("up0", 1, 42),
	} {
		if !errors.Is(err, unix.EOPNOTSUPP) {
			t.Errorf("%s = %v; want that the driver cannot do it", what, err)
		}
	}
	if err := SetFunctionMAC("up0", 1, "nonsense"); err == nil || errors.Is(err, unix.EOPNOTSUPP) {
		t.Errorf("SetFunctionMAC() of nonsense = %v; want it refused", err)
	}
}
