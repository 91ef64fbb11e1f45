package capture

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"bumpless/appliance/vm"
)

// OpenImage opens a disk that no guest writes to. runDir is a directory for the socket of qemu-nbd.
// It takes no lock, because a backup must not keep a guest from starting. So the caller must check afterwards that no
// guest has started. The process ends when the Disk is closed or ctx ends.
func OpenImage(ctx context.Context, d vm.Disk, runDir string) (*Disk, error) {
	file := map[string]any{"driver": "file", "filename": d.Path, "locking": "off"}
	if d.Ceph != nil {
		file = d.Ceph.File()
	} else if device, err := vm.IsDevice(d.Path); err != nil {
		return nil, err
	} else if device {
		file["driver"] = "host_device"
	}
	options, err := json.Marshal(map[string]any{"driver": d.Format, "file": file})
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(runDir, "capture")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	socket := filepath.Join(dir, "nbd")
	var output strings.Builder
	c := exec.CommandContext(ctx, "qemu-nbd", "--read-only", "--cache=none", "--socket", socket,
		"json:"+string(options))
	c.Stderr = &output
	if err := c.Start(); err != nil {
		return nil, fmt.Errorf("read disk %s: %w", d.Path, err)
	}
	ended := make(chan error, 1)
	go func() { ended <- c.Wait() }()
	opening, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	for {
		disk, err := dial(opening, socket, "")
		if err == nil {
			return disk, nil
		}
		if opening.Err() != nil {
			_ = c.Process.Kill() // it may have ended
			return nil, fmt.Errorf("read disk %s: qemu-nbd does not answer: %w", d.Path, err)
		}
		select {
		case err := <-ended:
			return nil, fmt.Errorf("read disk %s: qemu-nbd has ended (%v): %.300s", d.Path, err, output.String())
		case <-time.After(10 * time.Millisecond):
		}
	}
}
