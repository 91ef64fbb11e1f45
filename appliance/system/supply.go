package system

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
	"bumpless/image/bundle"
	"bumpless/image/disk"
)

// partInterval limits all downloads of the release together to about 55 Mbit/s, because they share a LAN with the
// leases.
const partInterval = 100 * time.Millisecond

// ReadBundle returns a part of the running release's bundle, which it assembles from the boot partition and the root
// partition.
func (s *service) ReadBundle(_ context.Context, r api.ReadBundleRequest) (part api.ReleasePart, err error) {
	s.supplying.Lock()
	defer s.supplying.Unlock()
	time.Sleep(partInterval)
	roots := ownPartitions("/sys/class/block", disk.RootA, disk.RootB)
	i := slices.IndexFunc(roots, func(p disk.Partition) bool { return mapped("/sys/class/block", p) })
	if i < 0 {
		return part, errors.New("the running system was not booted from a root partition")
	}
	err = withESP(unix.MS_RDONLY, func() error {
		part, err = readBundle(kernelsDir, runningVersion(), roots[i].Device(), r.Offset)
		return err
	})
	return part, err
}

func readBundle(dir, version, rootDevice string, offset int64) (part api.ReleasePart, err error) {
	header, err := os.ReadFile(filepath.Join(dir, disk.HeaderFile(version)))
	if err != nil {
		return part, err
	}
	kernel, err := os.Open(filepath.Join(dir, disk.KernelFile(version)))
	if err != nil {
		return part, err
	}
	defer kernel.Close()
	root, err := os.Open(rootDevice)
	if err != nil {
		return part, err
	}
	defer root.Close()
	file, err := bundle.Assemble(header, kernel, root)
	if err != nil {
		return part, err
	}
	if offset < 0 || offset >= file.Size() {
		return part, fmt.Errorf("offset %d is outside the bundle's %d bytes", offset, file.Size())
	}
	part = api.ReleasePart{Size: file.Size(), Data: make([]byte, min(api.MaxBundlePart, file.Size()-offset))}
	_, err = io.ReadFull(io.NewSectionReader(file, offset, file.Size()), part.Data)
	return part, err
}

// download copies the parts that read returns to w, and prints its progress. It trusts nothing in a part.
func download(w, progress io.Writer, read func(offset int64) (api.ReleasePart, error)) error {
	for at, size, shown := int64(0), int64(1), int64(0); at < size; {
		part, err := read(at)
		if err != nil {
			return err
		}
		if size = part.Size; size > maxBundle || len(part.Data) == 0 || at+int64(len(part.Data)) > size {
			return fmt.Errorf("the server has sent %d bytes at offset %d of %d", len(part.Data), at, size)
		}
		if _, err := w.Write(part.Data); err != nil {
			return err
		}
		if at += int64(len(part.Data)); at*5/size > shown {
			shown = at * 5 / size
			fmt.Fprintf(progress, "  received %d of %d MB\n", at/1e6, size/1e6)
		}
	}
	return nil
}
