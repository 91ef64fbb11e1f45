package nicfailover

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"bumpless/migrate/qmp/qmptest"
)

func two() []Card {
	return []Card{{Address: "0000:07:10.0", Device: map[string]string{"driver": "vfio-pci", "id": "host0"}},
		{Address: "0000:07:10.2", Device: map[string]string{"driver": "vfio-pci", "id": "host1"}}}
}

// If plugging in a later card fails, the earlier cards stay, and the next attempt adds only the rest.
func TestEachCardIsPluggedInOnce(t *testing.T) {
	dir, err := os.MkdirTemp("", "c") // keep it short: socket paths are limited to 108 bytes
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	var added []string
	refused := true
	monitor := filepath.Join(dir, "qmp.sock")
	qmptest.Serve(t, monitor, func(c qmptest.Command) (string, error) {
		switch c.Execute {
		case "qom-list":
			if len(added) > 0 {
				return fmt.Sprintf(`[{"name": %q}]`, added[0]), nil
			}
			return "[]", nil
		case "device_add":
			if len(added) == 1 && refused {
				refused = false
				return "", errors.New("Guest is being migrated")
			}
			added = append(added, fmt.Sprint(c.Arguments["id"]))
		}
		return "", nil
	})
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := Keep(dir, two()); err != nil {
		t.Fatal(err)
	}
	if err := PlugIn(ctx, dir, monitor); err == nil {
		t.Error("PlugIn() = nil; want QEMU's error")
	}
	for range 2 {
		if err := PlugIn(ctx, dir, monitor); err != nil {
			t.Errorf("PlugIn() = %v", err)
		}
	}
	if want := []string{"host0", "host1"}; !slices.Equal(added, want) {
		t.Errorf("QEMU was given %q; want %q", added, want)
	}
}

func TestNoCardsNeedsNoMonitor(t *testing.T) {
	dir := t.TempDir()
	if err := Keep(dir, nil); err != nil {
		t.Fatal(err)
	}
	if err := PlugIn(context.Background(), dir, "/nonexistent"); err != nil {
		t.Errorf("PlugIn() = %v; want nothing to do", err)
	}
}
