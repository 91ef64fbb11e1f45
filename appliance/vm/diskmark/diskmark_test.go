package diskmark

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/vm"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func generation(n uint64) Want {
	return Want{Identity: Identity{Site: "north", Guest: "vm", Disk: "7", Generation: n}, Oldest: n}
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
	return In(t.TempDir()).Image(vm.Disk{Path: filepath.Join(t.TempDir(), "vm[1].img"), Format: format, SizeMiB: 2})
}

// adopted returns a sealed image of generation 5. $I.backup is a copy from before it was marked.
func adopted(t *testing.T, format string) Image {
	i := absent(t, format)
	sh(t, i, `qemu-img create -q -f `+format+` "$I" 2M; cp "$I" "$I.backup"`)
	past := time.Now().Add(-time.Hour) // file times are coarse
	must(t, os.Chtimes(i.Path, past, past))
	must(t, i.Adopt(generation(5).Identity))
	return i
}

func wantState(t *testing.T, i Image, w Want, want State) {
	t.Helper()
	if f := i.Check(w); f.State != want {
		t.Errorf("Check() = %s (%s); want %s", f.State, f.Detail, want)
	}
}

func TestChangesByOtherProgramsAreNoticed(t *testing.T) {
	for _, c := range []struct {
		command      string
		sealed, open State
	}{
		{`true`, Current, Current},
		{`chmod 640 "$I"; ln "$I" "$I.link"`, Current, Current},
		{`cp -a "$I" "$I.2"; mv "$I.2" "$I"`, Current, Changed},
		{`qemu-io -f FORMAT -c 'write 0 2M' -c 'discard 0 2M' "$I"`, Changed, Current}, // as the guest does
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
				wantState(t, i, generation(5), c.sealed)

				i = adopted(t, format)
				release, err := i.Open(generation(5))
				must(t, err)
				release()
				if i.Inspect().Mark.File.Guard == 0 {
					t.Fatal("the image has no guard: set TMPDIR to a folder on ext4 or XFS")
				}
				sh(t, i, command)
				wantState(t, i, generation(5), c.open)
				must(t, i.Seal())
				wantState(t, i, generation(5), c.open)
			})
		}
	}
}

func TestImageIsComparedWithTheClusterState(t *testing.T) {
	i := adopted(t, "raw")
	for want, edit := range map[State][]func(*Want){
		Current:  {func(*Want) {}, func(w *Want) { w.Generation = 9 }},
		Old:      {func(w *Want) { *w = generation(6) }},
		Diverged: {func(w *Want) { *w = generation(4) }, func(w *Want) { w.Disk = "8" }, func(w *Want) { w.Guest = "x" }},
		Unmarked: {func(w *Want) { w.Site = "south" }},
	} {
		for _, edit := range edit {
			w := generation(5)
			edit(&w)
			wantState(t, i, w, want)
			if want == Current {
				continue
			}
			var f *Finding
			if _, err := i.Open(w); !errors.As(err, &f) || f.State != want || i.Advance(w) == nil {
				t.Errorf("Open(%+v) = %v; want it and Advance to fail with state %s", w, err, want)
			}
		}
	}
	must(t, i.Advance(Want{Identity: generation(9).Identity, Oldest: 5}))
	wantState(t, i, generation(9), Current)
}

func TestHeldImageIsNeitherSealedNorSetAside(t *testing.T) {
	i := adopted(t, "raw")
	release, err := i.Open(generation(5))
	must(t, err)
	must(t, i.Seal())
	if _, err := i.SetAside("vm", "of a test"); !errors.Is(err, ErrBusy) || !i.Inspect().Mark.Open {
		t.Errorf("SetAside() = %v, mark %+v; want ErrBusy and an open mark", err, i.Inspect().Mark)
	}
	release()
	must(t, i.Seal())
	if f := i.Inspect(); f.Mark.Open || f.State != Current {
		t.Errorf("Inspect() = %+v; want a sealed, current image", f)
	}
}

func TestReceiveOverwritesOnlyAnAncestor(t *testing.T) {
	other := generation(6)
	other.Disk = "8"
	for _, c := range []struct {
		name, command            string
		want                     Want
		created, aside, inTheWay bool
	}{
		{name: "old", command: "true", want: generation(6)},
		{name: "missing", command: `rm "$I"`, want: generation(6), created: true},
		{name: "changed", command: `echo x > "$I"`, want: generation(6), created: true, aside: true},
		{name: "another disk", command: "true", want: other, created: true, aside: true},
		{name: "newer than the log", command: "true", want: generation(4), created: true, aside: true},
		{name: "unmarked", command: `rm "$I.bumpless-mark"`, want: generation(6), inTheWay: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			i := adopted(t, "qcow2")
			sh(t, i, c.command)
			before, _ := os.ReadFile(i.Path)
			_, created, err := i.Receive(t.Context(), c.want, "qemu-img")
			if (err != nil) != c.inTheWay || created != c.created {
				t.Fatalf("Receive() = %v, %v; want %v, and an error: %v", created, err, c.created, c.inTheWay)
			}
			kept := []string{i.Path}
			if !c.inTheWay {
				wantState(t, i, c.want, map[bool]State{true: Incomplete, false: Old}[created])
				must(t, i.Complete(c.want.Identity))
				wantState(t, i, c.want, Current)
				kept, _ = filepath.Glob(asidePattern(i.Path))
				records, err := i.store.Records()
				if must(t, err); len(records) != 1+len(kept) || (len(kept) == 1) != c.aside {
					t.Fatalf("set aside: %v, records %+v; want a file set aside: %v", kept, records, c.aside)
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

// A power cut can interrupt Install after it has written the next mark, and after it has renamed the image.
func TestInterruptedInstallLeavesTheOldOrTheNewImage(t *testing.T) {
	i := adopted(t, "raw")
	sh(t, i, `ln "$I" "$I.was"; cp "$I.bumpless-mark" "$I.wasmark"`)
	file, err := i.Create(t.Context(), "qemu-img")
	must(t, err)
	must(t, i.Install(file, generation(6).Identity))
	wantState(t, i, generation(6), Current)

	sh(t, i, `mv "$I.bumpless-mark" "$I.bumpless-mark-next"; cp "$I.wasmark" "$I.bumpless-mark"`)
	wantState(t, i, generation(6), Current)
	sh(t, i, `mv "$I" "$I.new"; ln "$I.was" "$I"`)
	wantState(t, i, generation(5), Current)
	sh(t, i, `mv "$I.new" "$I"`)
	must(t, i.Advance(Want{Identity: generation(7).Identity, Oldest: 6}))
	wantState(t, i, generation(7), Current)
}

func TestLackOfRoomNamesTheDataThatWasSetAside(t *testing.T) {
	i := adopted(t, "raw")
	i.SizeMiB = 1 << 30
	_, _, err := i.Receive(t.Context(), generation(4), "qemu-img")
	if err == nil || !strings.Contains(err.Error(), "MiB are free") || !strings.Contains(err.Error(), "set aside") {
		t.Errorf("Receive() = %v; want an error about free space and the data that was set aside", err)
	}
}

func FuzzParse(f *testing.F) {
	longest := strings.Repeat("n", 63)
	b, err := Mark{
		Identity: Identity{longest, longest, longest, 1<<64 - 1},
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
