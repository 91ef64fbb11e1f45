package disks

import (
	"testing"

	"bumpless/migrate/link"
)

func TestDiskHasOneConnection(t *testing.T) {
	e := &Exports{tunnels: []*tunnel{{}, nil}}
	for _, disk := range []int{1, 3} {
		if err := e.Connect(disk, link.Conn{}, nil); err == nil {
			t.Errorf("Connect() accepted disk %d, which is already connected or does not exist", disk)
		}
	}
	if n := e.Missing(); n != 1 {
		t.Errorf("Missing() = %d; want 1", n)
	}
}
