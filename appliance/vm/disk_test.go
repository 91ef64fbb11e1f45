package vm

import (
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
)

func TestLocalNodes(t *testing.T) {
	s := Spec{Disks: []Disk{{}, {Local: true}, {}, {Local: true}}}
	if got, want := s.LocalNodes(), []string{"d1", "d3"}; !slices.Equal(got, want) {
		t.Errorf("LocalNodes() = %v; want %v", got, want)
	}
}

func TestALocalImageGrowsAndNeverShrinks(t *testing.T) {
	for _, format := range []string{"raw", "qcow2"} {
		d := Disk{Path: filepath.Join(t.TempDir(), "disk"), Format: format, Local: true, SizeMiB: 2}
		if err := exec.Command("qemu-img", "create", "-f", format, d.Path, "2M").Run(); err != nil {
			t.Fatal(err)
		}
		const tooLarge = 1 << 30
		for _, d.SizeMiB = range []int{4, 1, tooLarge} {
			err := Grow(t.Context(), d, "qemu-img")
			if has, _ := ImageMiB(d.Path, format); has != 4 || (err != nil) != (d.SizeMiB == tooLarge) {
				t.Errorf("Grow(%s, %d MiB) = %v, and the image has %d MiB; want 4", format, d.SizeMiB, err, has)
			}
		}
	}
}
