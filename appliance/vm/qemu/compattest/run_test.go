package compattest

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestPageCheckDetectsChanges(t *testing.T) {
	var p page
	p.fill(7, 3)
	if err := p.check("page", 7, 3); err != nil {
		t.Errorf("check() of a page as it was written = %v; want nil", err)
	}
	if p.check("page", 8, 3) == nil || p.check("page", 7, 2) == nil {
		t.Error("check() accepts the wrong page number or an older round; want an error")
	}
	p[5] ^= 1 << 40
	if err := p.check("page", 7, 3); err == nil || !strings.Contains(err.Error(), "at byte 40") {
		t.Errorf("check() of a page with a changed bit = %v; want an error with the offset", err)
	}
}

func TestDiskCheckDetectsCorruption(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "disk"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Truncate(diskBytes); err != nil {
		t.Fatal(err)
	}
	var p page
	for round := uint64(1); round <= 3*blocks; round++ {
		if err := checkDisk(f, &p, round); err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
	}
	if _, err := f.WriteAt([]byte{1}, 9*pageBytes); err != nil {
		t.Fatal(err)
	}
	for round := uint64(3*blocks + 1); round <= 4*blocks; round++ {
		if err = checkDisk(f, &p, round); err != nil {
			break
		}
	}
	if err == nil {
		t.Error("a full pass did not detect the corrupted byte on the disk")
	}
}

// fakeGuest answers successive status queries with the given healths, and then repeats the last.
func fakeGuest(t *testing.T, healths ...health) (socket string) {
	t.Helper()
	socket = filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for i := 0; ; i++ {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			question, _ := bufio.NewReader(conn).ReadString('\n')
			b, _ := json.Marshal(answer{strings.TrimSpace(question), healths[min(i, len(healths)-1)]})
			fmt.Fprintf(conn, "a late line\n%s\n", b)
			conn.Close()
		}
	}()
	return socket
}

func TestHealthyNeedsAllChecks(t *testing.T) {
	at := func(memory, disk, network uint64) health {
		return health{Memory: memory, Disks: map[string]uint64{"/dev/vda": disk}, Network: network}
	}
	wrong := at(9, 9, 9)
	wrong.Wrong = "memory page 7 changed"
	for _, c := range []struct {
		what    string
		healths []health
		want    string
	}{
		{"all checks progress", []health{at(1, 1, 1), at(2, 9, 9), at(3, 9, 9)}, ""},
		{"the network check stalls", []health{at(1, 1, 1), at(9, 9, 2)}, "made no progress"},
		{"a disk check stalls", []health{at(1, 1, 1), at(9, 1, 9)}, "made no progress"},
		{"a page has changed", []health{at(1, 1, 1), wrong}, "memory page 7 changed"},
	} {
		err := proveHealthy(context.Background(), fakeGuest(t, c.healths...), 500*time.Millisecond)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: proveHealthy() = %v; want %q", c.what, err, c.want)
		}
	}
	if err := proveHealthy(context.Background(), filepath.Join(t.TempDir(), "none"),
		100*time.Millisecond); err == nil || !strings.Contains(err.Error(), "does not answer") {
		t.Errorf("proveHealthy() without a guest = %v; want a timeout error", err)
	}
}

func TestFailedDirectionIsSkipped(t *testing.T) {
	there, back := &direction{from: 0}, &direction{from: 1}
	run := &trial{Options: Options{Moves: 2}}
	var order []int
	for d := run.next([2]*direction{there, back}); d != nil; d = run.next([2]*direction{there, back}) {
		order = append(order, d.from)
		if d == back {
			d.err = os.ErrInvalid
			continue
		}
		d.Moves++
		run.at = 1 - d.from
	}
	if want := []int{0, 1, 0}; !slices.Equal(order, want) {
		t.Errorf("source sides of the moves = %v; want %v", order, want)
	}
}

func TestLibrariesParsesMaps(t *testing.T) {
	const maps = `00400000-00452000 r-xp 00000000 08:02 173521      /usr/bin/bumpless
7f0000000000-7f0000001000 r--p 00000000 08:02 135522  /usr/lib/x86_64-linux-gnu/libc.so.6
7f0000001000-7f0000002000 rw-p 00000000 00:00 0
7ffd00000000-7ffd00021000 rw-p 00000000 00:00 0      [stack]
`
	if got, want := libraries(maps), []string{"/usr/lib/x86_64-linux-gnu/libc.so.6"}; !slices.Equal(got, want) {
		t.Errorf("libraries() = %q; want %q", got, want)
	}
}

func TestUnpackPassesProgramsThrough(t *testing.T) {
	if p, err := unpack(context.Background(), "/opt/qemu", t.TempDir()); p != "/opt/qemu" || err != nil {
		t.Errorf("unpack() = %q, %v; want the path as it was", p, err)
	}
	deb := filepath.Join(t.TempDir(), "x.deb")
	if err := os.WriteFile(deb, []byte("no package"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := unpack(context.Background(), deb, t.TempDir()); err == nil || !strings.Contains(err.Error(), deb) {
		t.Errorf("unpack() of a damaged package = %v; want an error that names it", err)
	}
}
