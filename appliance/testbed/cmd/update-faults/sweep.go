package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"bumpless/appliance/testbed/emulator"
	"bumpless/image/disk"
)

// outcome of a power cut.
type outcome struct {
	Phase       string `json:"phase"`
	DiskWrites  int    `json:"disk_writes"` // that the disk was given before the cut
	FlashWrites int    `json:"flash_writes"`
	Version     string `json:"version"` // that runs at last, whole
	Booted      bool   `json:"booted"`
	Problem     string `json:"problem,omitempty"`
}

// cutAll cuts the power count times, and writes result.json.
func (r *recording) cutAll(count, boots int, random *rand.Rand, say func(string, ...any)) error {
	releases, err := r.releases()
	if err != nil {
		return err
	}
	disk, err := r.open("disk", diskBefore, r.disk)
	if err != nil {
		return err
	}
	defer disk.file.Close()
	flash, err := r.open("flash", flashBefore, r.flash)
	if err != nil {
		return err
	}
	defer flash.file.Close()
	var list []outcome
	cuts, names := make([]cut, count), map[cut]string{}
	for i := range cuts {
		var name string
		cuts[i], name = r.draw(random)
		names[cuts[i]] = name
	}
	slices.SortFunc(cuts, func(a, b cut) int { return a.disk + a.flash - b.disk - b.flash }) // neither goes back
	for i, c := range cuts {
		if err := errors.Join(disk.cut(c.disk, true, random), flash.cut(c.flash, false, random)); err != nil {
			return err
		}
		o := outcome{Phase: names[c], DiskWrites: c.disk - r.diskBegan, FlashWrites: c.flash - r.flashBegan}
		o.Version, err = r.judge(disk.file, flash.file, releases)
		if i*boots/count != (i+1)*boots/count && err == nil {
			o.Booted = true
			err = r.boot(o.Version, say)
		}
		if err != nil {
			o.Problem = err.Error()
			say("cut %d, %s: %v", i, o.Phase, err)
		}
		list = append(list, o)
	}
	return r.report(list, say)
}

func (r *recording) open(name, from string, s stream) (*device, error) {
	path := filepath.Join(r.dir, name+"-cut")
	if err := copyFile(filepath.Join(r.dir, from), path); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	return &device{file: f, stream: s}, err
}

// judge which version starts.
func (r *recording) judge(disk, flash *os.File, releases map[string]release) (string, error) {
	scratch, err := os.MkdirTemp(r.dir, "start-*")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(scratch)
	m := machine{disk: disk, vars: filepath.Join(scratch, "vars"), scratch: scratch, releases: releases}
	content, err := io.ReadAll(io.NewSectionReader(flash, 0, maxStore))
	if err == nil {
		err = os.Mkdir(m.vars, 0o755)
	}
	if err == nil {
		err = variables(content, m.vars)
	}
	if err != nil {
		return "", err
	}
	return m.start()
}

// boot the disk as it is after the cut, and ask which version runs.
func (r *recording) boot(want string, say func(string, ...any)) error {
	dir := filepath.Join(r.dir, "booted")
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o755)); err != nil {
		return err
	}
	if err := errors.Join(copyFile(filepath.Join(r.dir, "disk-cut"), filepath.Join(dir, "disk.img")), copyFile(filepath.Join(r.dir, "flash-cut"), filepath.Join(dir, "vars.fd"))); err != nil {
		return err
	}
	m, err := emulator.Start(emulator.Options{Name: "host", Dir: dir, MemoryMiB: 768, Steady: true})
	if err != nil {
		return err
	}
	defer m.Kill()
	if _, err := m.Expect(emulator.Prompt, patience); err != nil {
		return err
	}
	said, err := m.Command(emulator.Prompt, "versions", patience)
	if err == nil && !strings.Contains(said, "running "+want+",") {
		err = fmt.Errorf("%s was expected to run; it says: %s", want, said)
	}
	say("booted: %s", strings.TrimSpace(said))
	return err
}

// releases before and after the update: the one on the disk, and the one of the bundle.
func (r *recording) releases() (map[string]release, error) {
	before, err := os.Open(filepath.Join(r.dir, diskBefore))
	if err != nil {
		return nil, err
	}
	defer before.Close()
	m := machine{disk: before, scratch: r.dir}
	names, err := m.kernels()
	if err != nil || len(names) != 1 {
		return nil, fmt.Errorf("the image has the kernels %v: %w", names, err)
	}
	old, err := m.kernel(names[0])
	if err != nil {
		return nil, err
	}
	updated, err := os.ReadFile(filepath.Join(r.dir, kernelAfter))
	if err != nil {
		return nil, err
	}
	list := map[string]release{}
	for _, kernel := range [][]byte{old, updated} {
		root, err := disk.ParseRoot(option(kernel, disk.RootOption))
		if err != nil {
			return nil, err
		}
		list[option(kernel, disk.VersionOption)] = release{sum(kernel), root}
	}
	return list, nil
}

// option on the command line that lies in a kernel image.
func option(kernel []byte, name string) string {
	_, text, _ := strings.Cut(string(kernel), name)
	return text[:max(0, strings.IndexAny(text, " \x00"))]
}

func (r *recording) report(list []outcome, say func(string, ...any)) error {
	problems := 0
	for _, p := range phases {
		found := map[string]int{}
		for _, o := range list {
			if o.Phase == p.name && o.Problem == "" {
				found[o.Version]++
			}
		}
		text := ""
		for _, version := range slices.Sorted(maps.Keys(found)) {
			text += fmt.Sprintf("  %s: %d", version, found[version])
		}
		say("%-32s%s", p.name, text)
	}
	for _, o := range list {
		if o.Problem != "" {
			problems++
		}
	}
	text, err := json.MarshalIndent(map[string]any{"version": 1, "cuts": list}, "", " ")
	if err == nil {
		err = os.WriteFile(filepath.Join(r.dir, "result.json"), text, 0o644)
	}
	if err == nil && problems > 0 {
		err = fmt.Errorf("%d of %d power cuts leave a machine that does not start a whole version", problems, len(list))
	}
	return err
}
