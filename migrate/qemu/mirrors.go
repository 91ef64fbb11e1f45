package qemu

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
)

// pathForQEMU returns a path by which the guest's QEMU can reach a socket in its monitor's directory. QEMU's user may
// not traverse the parent directories, so the path goes through the directory descriptor that QEMU was started with.
func pathForQEMU(pid int, socket string) string {
	folder, err := os.Stat(filepath.Dir(socket))
	if err != nil {
		return socket
	}
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // the pattern is well formed
	for _, f := range files {
		if has, err := os.Stat(f); err == nil && os.SameFile(has, folder) {
			return filepath.Join("/proc/self/fd", filepath.Base(f), filepath.Base(socket))
		}
	}
	return socket // a QEMU without that descriptor needs access to the plain path
}

// blockNodes returns the sizes of QEMU's block nodes in bytes, keyed by name.
func (s *Source) blockNodes(ctx context.Context) (map[string]int64, error) {
	var list []struct {
		Name  string `json:"node-name"`
		Image struct {
			Size int64 `json:"virtual-size"`
		} `json:"image"`
	}
	if err := s.monitor.Execute(ctx, "query-named-block-nodes", map[string]bool{"flat": true}, &list); err != nil {
		return nil, err
	}
	sizes := map[string]int64{}
	for _, n := range list {
		sizes[n.Name] = n.Image.Size
	}
	return sizes, nil
}
