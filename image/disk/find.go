package disk

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Partition identifies a partition by the kernel's device names, such as sda2 on the disk sda.
type Partition struct{ Name, Disk string }

// Device returns the path of the partition's device file.
func (p Partition) Device() string { return "/dev/" + p.Name }

// Find returns the partitions on all disks that have one of the given GPT names. sysfs is normally /sys/class/block.
func Find(sysfs string, names ...string) (list []Partition) {
	found, _ := filepath.Glob(filepath.Join(sysfs, "*", "uevent")) // Glob fails only on a bad pattern
	for _, file := range found {
		text, err := os.ReadFile(file)
		if err != nil {
			continue // the device was just unplugged
		}
		for line := range strings.Lines(string(text)) {
			name, ok := strings.CutPrefix(strings.TrimSuffix(line, "\n"), "PARTNAME=")
			if !ok || !slices.Contains(names, name) {
				continue
			}
			if dir, err := filepath.EvalSymlinks(filepath.Dir(file)); err == nil {
				list = append(list, Partition{filepath.Base(dir), filepath.Base(filepath.Dir(dir))})
			}
		}
	}
	return list
}
