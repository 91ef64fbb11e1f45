// Package disk defines the partition layout of an appliance's disk, and finds and verifies its root file system.
//
//	esp      FAT32: systemd-boot, and a signed unified kernel image for each version
//	root-a   squashfs, followed by its dm-verity hash tree
//	root-b   the same, for the previous or next version
//	data     ext4: everything that must survive an update; fills the rest of the disk
package disk

import (
	"fmt"

	"github.com/diskfs/go-diskfs/backend"
	"github.com/diskfs/go-diskfs/partition/gpt"
)

// Names of the partitions.
const (
	ESP   = "esp"
	RootA = "root-a"
	RootB = "root-b"
	Data  = "data"
)

// Sizes in bytes. The root file system has 60 MB today, and its slot must suffice for the lifetime of the hardware.
const (
	sector   = 512
	first    = 1 << 20
	ESPSize  = 256 << 20
	RootSize = 256 << 20
	dataSize = 16 << 20 // initial size; Grow extends it to the end of the disk
	// ImageSize is the size of a new image, including space for the backup partition table.
	ImageSize = first + ESPSize + 2*RootSize + dataSize + 1<<20
)

// Partition type and disk GUIDs (see UAPI's Discoverable Partitions Specification). The root partitions have a private
// type, so that no other system mounts them automatically.
const (
	typeRoot = gpt.Type("7D0F3B56-5C0E-4B6E-9A55-42554D504C53")
	diskGUID = "42554D50-4C45-5353-8000-000000000000"
)

// partGUID returns the GUID of the partition with the given number, counted from 1. It is fixed, so that images are
// reproducible.
func partGUID(number int) string { return fmt.Sprintf("42554D50-4C45-5353-8000-%012d", number) }

// Start returns the byte offset of the named partition in an image, or -1 if there is no such partition.
func Start(name string) int64 {
	for _, p := range Table().Partitions {
		if p.Name == name {
			return int64(p.Start) * sector
		}
	}
	return -1
}

// Table returns the partition table of a new image.
func Table() *gpt.Table {
	t := &gpt.Table{LogicalSectorSize: sector, PhysicalSectorSize: sector, GUID: diskGUID, ProtectiveMBR: true}
	at := uint64(first)
	for i, p := range []struct {
		name string
		kind gpt.Type
		size uint64
	}{{ESP, gpt.EFISystemPartition, ESPSize}, {RootA, typeRoot, RootSize}, {RootB, typeRoot, RootSize},
		{Data, gpt.LinuxFilesystem, dataSize}} {
		t.Partitions = append(t.Partitions, &gpt.Partition{
			Index: i + 1,
			Start: at / sector,
			End:   (at+p.size)/sector - 1,
			Size:  p.size,
			Type:  p.kind,
			Name:  p.name,
			GUID:  partGUID(i + 1),
		})
		at += p.size
	}
	return t
}

// Write writes the partition table of a new image to a file or disk of size bytes.
func Write(f backend.WritableFile, size int64) error {
	if err := Table().Write(f, size); err != nil {
		return fmt.Errorf("write the partition table: %w", err)
	}
	return nil
}

// Grow extends the data partition to the end of the disk and moves the backup table there. It reports whether it
// changed anything. The caller must then make the kernel reread the partition table.
func Grow(f backend.WritableFile, size int64) (bool, error) {
	t, err := gpt.Read(f, sector, sector)
	if err != nil {
		return false, fmt.Errorf("read the partition table: %w", err)
	}
	if size < ImageSize || len(t.Partitions) == 0 {
		return false, fmt.Errorf("the disk has %d bytes and %d partitions, want %d bytes and a data partition",
			size, len(t.Partitions), ImageSize)
	}
	last := t.Partitions[len(t.Partitions)-1]
	t.Resize(uint64(size))
	end := t.LastDataSector()
	if last.Name != Data || end < last.End {
		return false, fmt.Errorf("the last partition is %s and ends at sector %d of %d: want %s",
			last.Name, last.End, end, Data)
	}
	if end-last.End < first/sector && !t.RecoveredFromBackup {
		return false, nil
	}
	last.Expand(end - last.End)
	if err := t.Write(f, size); err != nil {
		return false, fmt.Errorf("write the partition table: %w", err)
	}
	return true, nil
}
