package diskmark

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/vm"
	"bumpless/ha/replicated"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// want returns the cluster state in which host-a has generation n of the image's disk, as host sees it.
func want(i Image, host string, n uint64) Want {
	g := replicated.Guest{DiskHost: "host-a", Disks: replicated.Disks{
		List:       []replicated.Disk{{Path: i.Path, ID: "7"}},
		Generation: n,
		Issued:     n,
	}}
	g.Name = "vm"
	return Want{Site: "north", Host: host, Guest: g}
}

// sh runs a shell command with the image's path in $I.
func sh(t *testing.T, i Image, command string) {
	t.Helper()
	c := exec.Command("sh", "-ec", command)
	c.Env = append(os.Environ(), "I="+i.Path)
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", command, err, out)
	}
}

func absent(t *testing.T, format string) Image {
	return newStore(t).Image(vm.Disk{Path: filepath.Join(t.TempDir(), "vm[1].img"), Format: format, SizeMiB: 2})
}

// adopted returns a sealed image of generation 5. $I.backup is a copy from before it was marked.
func adopted(t *testing.T, format string) Image {
	i := absent(t, format)
	sh(t, i, `qemu-img create -q -f `+format+` "$I" 2M; cp "$I" "$I.backup"`)
	w := want(i, "host-a", 5)
	w.Guest.Disks.List[0].Unmarked = replicated.NewDisk
	must(t, i.Advance(w))
	past := time.Now().Add(-time.Hour) // file times are coarse
	must(t, os.Chtimes(i.Path, past, past))
	must(t, i.Seal())
	return i
}

func wantState(t *testing.T, i Image, want State) {
	t.Helper()
	if f := i.Inspect(); f.State != want {
		t.Errorf("Inspect() = %s (%s); want %s", f.State, f.Detail, want)
	}
}

func TestChangesByOtherProgramsAreNoticed(t *testing.T) {
	for _, c := range []struct {
		command      string
		sealed, open State
	}{
		{`true`, Intact, Intact},
		{`chmod 640 "$I"; ln "$I" "$I.link"`, Intact, Intact},
		{`cp -a "$I" "$I.2"; mv "$I.2" "$I"`, Intact, Changed},
		{`qemu-io -f FORMAT -c 'write 0 2M' -c 'discard 0 2M' "$I"`, Changed, Intact}, // as the guest does
		{`cp "$I.backup" "$I"`, Changed, Changed},
		{`cp "$I" "$I.2"; cp "$I.2" "$I"`, Changed, Changed},
		{`mv "$I.backup" "$I"`, Changed, Changed},
		{`rm "$I"; cp "$I.backup" "$I"`, Changed, Changed},
		{`qemu-img create -q -f FORMAT "$I" 2M`, Changed, Changed},
		{`: > "$I"`, Changed, Changed},
		{`rm "$I"`, Missing, Missing},
		{`rm "$I.bumpless-mark"`, Unmarked, Unmarked},
		{`sed -i 's/"generation":5/"generation":6/' "$I.bumpless-mark"`, Unmarked, Unmarked},
		{`rm "$I"; mkdir "$I"`, Unreadable, Unreadable},
	} {
		for _, format := range []string{"raw", "qcow2"} {
			command := strings.ReplaceAll(c.command, "FORMAT", format)
			t.Run(format+" "+strings.ReplaceAll(command, `"`, ""), func(t *testing.T) {
				i := adopted(t, format)
				sh(t, i, command)
				wantState(t, i, c.sealed)

				i = adopted(t, format)
				release, err := i.Open(want(i, "host-a", 5))
				must(t, err)
				release()
				if i.Inspect().Mark.File.Guard == 0 {
					t.Fatal("the image has no guard: set TMPDIR to a folder on ext4, XFS or tmpfs")
				}
				sh(t, i, command)
				wantState(t, i, c.open)
				must(t, i.Seal())
				wantState(t, i, c.open)
			})
		}
	}
}

func TestOnlyTheCurrentImageIsOpened(t *testing.T) {
	i := adopted(t, "raw")
	otherDisk, otherSite := want(i, "host-a", 5), want(i, "host-a", 5)
	otherDisk.Guest.Disks.List[0].ID, otherSite.Site = "8", "south"
	for _, c := range []struct {
		w    Want
		kind replicated.DiskFaultKind
	}{
		{want(i, "host-a", 6), replicated.ImageOld},
		{otherDisk, replicated.ImageForeign},
		{otherSite, replicated.ImageForeign},
	} {
		var f *replicated.DiskFault
		if _, err := i.Open(c.w); !errors.As(err, &f) || f.Kind != c.kind || i.Advance(c.w) == nil {
			t.Errorf("Open(%+v) = %v; want it and Advance to fail with the fault %s", c.w, err, c.kind)
		}
	}
	lagging := want(i, "host-a", 5)
	lagging.Guest.Disks.Issued = 9
	must(t, i.Advance(lagging))
	_, err := i.Open(want(i, "host-a", 5)) // as from a claim
	if got := i.Inspect().Mark.Generation; err != nil || got != 9 {
		t.Errorf("Open() = %v, and the mark has generation %d; want 9", err, got)
	}
}

func TestHeldImageIsNeitherSealedNorSetAside(t *testing.T) {
	i := adopted(t, "raw")
	release, err := i.Open(want(i, "host-a", 5))
	must(t, err)
	must(t, i.Seal())
	if _, err := i.SetAside("vm", "of a test"); !errors.Is(err, ErrBusy) || !i.Inspect().Mark.Open {
		t.Errorf("SetAside() = %v, mark %+v; want ErrBusy and an open mark", err, i.Inspect().Mark)
	}
	release()
	must(t, i.Seal())
	if f := i.Inspect(); f.Mark.Open || f.State != Intact {
		t.Errorf("Inspect() = %+v; want a sealed, current image", f)
	}
}

func TestReceiveOverwritesOnlyEarlierData(t *testing.T) {
	for _, c := range []struct {
		name, command           string
		edit                    func(*Want)
		created, aside, refused bool
	}{
		{name: "old"},
		{name: "missing", command: `rm "$I"`, created: true},
		{name: "changed", command: `echo x > "$I"`, created: true, aside: true},
		{name: "another disk", edit: func(w *Want) { w.Guest.Disks.List[0].ID = "8" }, created: true, aside: true},
		{name: "newer than the log", edit: func(w *Want) { w.Guest.Disks.Issued, w.Guest.Disks.Generation = 4, 4 },
			created: true, aside: true},
		{name: "given up", edit: func(w *Want) { w.Guest.Disks.Abandoned.To = 5 }, created: true, aside: true},
		{name: "unmarked", command: `rm "$I.bumpless-mark"`, refused: true},
		{name: "another site", edit: func(w *Want) { w.Site = "south" }, refused: true},
		{name: "current", edit: func(w *Want) { w.Host = "host-a" }, refused: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			i := adopted(t, "qcow2")
			w := want(i, "host-b", 6)
			if sh(t, i, c.command); c.edit != nil {
				c.edit(&w)
			}
			before, _ := os.ReadFile(i.Path)
			_, created, err := i.Receive(t.Context(), w, "qemu-img")
			if (err != nil) != c.refused || created != c.created {
				t.Fatalf("Receive() = %v, %v; want %v, and an error: %v", created, err, c.created, c.refused)
			}
			kept := []string{i.Path}
			if !c.refused {
				if i.Inspect().Fault(w) == nil {
					t.Error("Fault() = nil before the copy has finished")
				}
				must(t, i.Complete(w))
				if f := i.Inspect().Fault(w); f != nil {
					t.Errorf("Fault() = %v after the copy; want nil", f)
				}
				kept = i.SetAsideFiles()
				entries, err := i.store.Entries()
				if must(t, err); len(entries) != 1+len(kept) || (len(kept) == 1) != c.aside {
					t.Fatalf("set aside: %v, entries %+v; want a file set aside: %v", kept, entries, c.aside)
				}
			}
			for _, path := range kept {
				if after, _ := os.ReadFile(path); string(after) != string(before) {
					t.Errorf("%s does not have the previous content", path)
				}
			}
			for _, path := range append(kept, i.Path, i.mark()) {
				if info, err := os.Stat(path); err == nil && info.Mode() != 0o600 {
					t.Errorf("%s has mode %v; want 0600", path, info.Mode())
				}
			}
		})
	}
}

// The next copy begins after a power cut has left the mark of a complete one. It is not finished.
func TestUnfinishedCopyNeverCountsAsComplete(t *testing.T) {
	i := adopted(t, "raw")
	sh(t, i, `cp "$I.bumpless-mark" "$I.was"; rm "$I"`)
	_, _, err := i.Receive(t.Context(), want(i, "host-b", 5), "qemu-img")
	must(t, err)
	for _, command := range []string{"true", `cp "$I.was" "$I.bumpless-mark"`} {
		sh(t, i, command)
		if _, err := i.Open(want(i, "host-a", 5)); err == nil {
			t.Errorf("after %q: Open() = nil; want an error", command)
		}
	}
}

// Both servers reach the same file, and the guest runs on it.
func TestReceiveRefusesAnImageThatIsBeingWritten(t *testing.T) {
	i := adopted(t, "raw")
	c := exec.Command("qemu-io", "-f", "raw", i.Path)
	in, err := c.StdinPipe()
	must(t, err)
	out, err := c.StdoutPipe()
	must(t, err)
	must(t, c.Start())
	defer c.Wait()
	defer in.Close()
	_, err = out.Read(make([]byte, 1)) // the prompt
	must(t, err)
	if _, _, err := i.Receive(t.Context(), want(i, "host-b", 6), "qemu-img"); !errors.Is(err, ErrBusy) {
		t.Errorf("Receive() = %v; want ErrBusy", err)
	}
}

func TestLackOfRoomNamesTheDataThatWasSetAside(t *testing.T) {
	i := adopted(t, "raw")
	i.SizeMiB = 1 << 30
	_, _, err := i.Receive(t.Context(), want(i, "host-b", 4), "qemu-img")
	if err == nil || !strings.Contains(err.Error(), "MiB are free") || !strings.Contains(err.Error(), "set aside") {
		t.Errorf("Receive() = %v; want an error about free space and the data that was set aside", err)
	}
}

func TestCopyOfASharedImageIsNotMarked(t *testing.T) {
	i := absent(t, "raw")
	sh(t, i, `truncate -s 2M "$I"; ln -s "$I" "$I.link"`)
	must(t, MarkShared(i.Path, "north", "vm"))
	sh(t, i, `echo x >> "$I"; cp -a "$I" "$I.2"; cp -a "$I.bumpless-mark" "$I.2.bumpless-mark"`)
	for path, want := range map[string]bool{i.Path: true, i.Path + ".link": true, i.Path + ".2": false} {
		if got := IsShared(path, "north"); got != want || IsShared(path, "south") {
			t.Errorf("IsShared(%s) = %v; want %v, and only for its site", path, got, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	longest := strings.Repeat("n", 63)
	b, err := Mark{
		Identity: Identity{longest, longest, longest + strings.Repeat("1", 41), 1<<64 - 1},
		File:     File{1<<64 - 1, 1<<63 - 1, 1<<63 - 1, 1 << 50, 1 << 50},
	}.encode()
	must(f, err)
	f.Add(b[sumBytes:])
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = Parse(b)
		m, err := Parse(append([]byte(checksum(b)), b...))
		if err != nil {
			return
		}
		if b, err = m.encode(); err != nil {
			return // escapes can make the mark too long
		}
		if again, err := Parse(b); err != nil || again != m {
			t.Errorf("Parse(encode(%+v)) = %+v, %v", m, again, err)
		}
	})
}

func TestMissingBlockDeviceIsNotReplacedByAFile(t *testing.T) {
	const dir = "/dev/bumpless-test-missing"
	t.Cleanup(func() { os.RemoveAll(dir) })
	i := newStore(t).Image(vm.Disk{Path: dir + "/vm", Format: "raw", SizeMiB: 2})
	if _, _, err := i.Receive(t.Context(), want(i, "host-b", 5), "qemu-img"); !errors.As(err, new(vm.NoRoomError)) {
		t.Errorf("Receive() = %v; want a vm.NoRoomError", err)
	}
	if _, err := os.Lstat(dir); err == nil {
		t.Errorf("Receive() has created %s", dir)
	}
}

func TestImageThatIsKeptOpenIsNotSealed(t *testing.T) {
	i := adopted(t, "raw")
	closed, err := i.Open(want(i, "host-a", 5))
	must(t, err)
	release := i.KeepOpen()
	if closed(); release == nil || i.MaySeal() {
		t.Fatal("KeepOpen() does not keep Seal from an open image")
	}
	if release(); !i.MaySeal() {
		t.Error("MaySeal() = false after the release; want true")
	}
}

func newStore(t *testing.T) Store {
	return In(config.Site{StateDir: t.TempDir(), DiskDirs: []string{os.TempDir(), "/dev"}})
}

func TestNoFileOutsideTheDiskDirectoriesIsChanged(t *testing.T) {
	allowed, outside := t.TempDir(), t.TempDir()
	victim := filepath.Join(outside, "victim")
	if err := errors.Join(os.WriteFile(victim, []byte("data"), 0o644), os.Symlink(outside, allowed+"/link"),
		os.WriteFile(allowed+"/new", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	store := In(config.Site{StateDir: t.TempDir(), DiskDirs: []string{allowed}})
	for _, path := range []string{victim, allowed + "/link/victim"} {
		i := store.Image(vm.Disk{Path: path, Format: "raw", SizeMiB: 1})
		_, open := i.Open(Want{})
		_, modify := i.Modify()
		_, _, receive := i.Receive(t.Context(), Want{}, "qemu-img")
		_, scratch := i.Scratch()
		_, aside := i.SetAside("g", "")
		for n, err := range []error{open, modify, receive, scratch, aside, i.Advance(Want{}),
			i.Replace(allowed+"/new", "g", ""), i.Unmark(), i.Delete()} {
			if err == nil || !strings.Contains(err.Error(), "not below disk_dirs") {
				t.Errorf("operation %d on %s = %v; want it refused", n, path, err)
			}
		}
	}
	files, _ := os.ReadDir(outside) // an error leaves the list empty
	if text, err := os.ReadFile(victim); len(files) != 1 || string(text) != "data" {
		t.Errorf("the directory has %v, and the file has %q, %v; want both unchanged", files, text, err)
	}
}
