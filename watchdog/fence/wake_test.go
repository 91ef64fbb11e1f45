package fence

import (
	"encoding/hex"
	"errors"
	"net"
	"os"
	"strings"
	"testing"
)

func TestMagicPacket(t *testing.T) {
	for port, want := range map[string]string{
		"52:54:77:01:00:02": "ffffffffffff" + strings.Repeat("525477010002", 16),
		"00:1b:21:ff:ff:ff": "ffffffffffff" + strings.Repeat("001b21ffffff", 16),
	} {
		address, err := net.ParseMAC(port)
		if err != nil {
			t.Fatal(err)
		}
		if got := hex.EncodeToString(MagicPacket(address)); got != want {
			t.Errorf("MagicPacket(%s) = %s; want %s", port, got, want)
		}
	}
}

func TestArmWakePortUnknownPort(t *testing.T) {
	if err := ArmWakePort(net.HardwareAddr{2, 0xde, 0xad, 0xbe, 0xef, 1}); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("ArmWakePort() of a port that is not there = %v; want that it does not exist", err)
	}
}
