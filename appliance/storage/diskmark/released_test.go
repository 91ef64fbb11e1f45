package diskmark

import (
	"testing"

	"bumpless/appliance/testbed/released"
)

func TestReleasedFormatOfMarks(t *testing.T) {
	released.Check(t, "disk-mark", func(t *testing.T, dir string) {
		var m Mark
		released.Fill(&m)
		released.Must(t, writeMark(dir+"/disk.mark", m))
	}, func(t *testing.T, dir string) {
		m, err := readMark(dir + "/disk.mark")
		released.Must(t, err)
		released.Kept(t, "mark", released.ReadFile(t, dir, "disk.mark")[sumBytes:], m)
	})
}
