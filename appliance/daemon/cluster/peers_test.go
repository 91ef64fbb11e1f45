package cluster

import (
	"slices"
	"testing"
)

func TestPortsOfTheLogAreRead(t *testing.T) {
	addresses, port := splitPorts([]string{"10.0.0.1:7002", "nonsense", "[fe80::1%lana]:7002"})
	if !slices.Equal(addresses, []string{"10.0.0.1", "fe80::1%lana"}) || port != 7002 {
		t.Errorf("splitPorts() = %q, %d; want both addresses and port 7002", addresses, port)
	}
}
