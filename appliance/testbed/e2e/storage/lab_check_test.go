package storage

import "testing"

// The other tests rely on the lab to notice wrong data and a failed write.
func TestE2ETheLabNoticesWrongDataAndFailedWrites(t *testing.T) {
	l := newDiskLab(t, nil)
	l.replicated(16, 16)
	l.wrote(hostA, "vm", 1<<20, 0x22)
	if !l.reads(hostA, "vm", 1<<20, 0x22) || l.reads(hostA, "vm", 1<<20, 0x11) {
		t.Error("reads() does not distinguish the written block from the initial one")
	}
	if a, b := l.holds(hostA, labDisk, 1<<20), l.holds(hostB, labDisk, 1<<20); a != 0x22 || b != 0x22 {
		t.Errorf("holds() = %#x on host-a and %#x on host-b; want 0x22 on both", a, b)
	}
	if l.write(hostA, "vm", 16<<20, 0x23, writeLimit) {
		t.Error("write() beyond the end of the disk = true; want false")
	}
}
