package bridge

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"
)

// The kernel must accept the netlink message and pass it to the driver. A veth device has no virtual functions, so
// its driver returns EOPNOTSUPP. An end-to-end test covers a card that supports them.
func TestVFRequestsReachTheDriver(t *testing.T) {
	newBridge(t)
	for what, err := range map[string]error{
		"SetFunctionMAC()":  SetFunctionMAC("up0", 1, "52:54:00:00:01:01"),
		"SetFunctionVLAN()": SetFunctionVLAN("up0", 1, 42),
	} {
		if !errors.Is(err, unix.EOPNOTSUPP) {
			t.Errorf("%s = %v; want EOPNOTSUPP", what, err)
		}
	}
	if err := SetFunctionMAC("up0", 1, "nonsense"); err == nil || errors.Is(err, unix.EOPNOTSUPP) {
		t.Errorf("SetFunctionMAC() of nonsense = %v; want it refused", err)
	}
}
