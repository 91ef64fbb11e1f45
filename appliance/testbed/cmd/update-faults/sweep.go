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

// outcome is the result of one power cut in result.json.
type outcome struct {
	Phase       string `json:"phase"`
	DiskWrites  int    `json:"disk_writes"` // writes that the disk received before the cut
	FlashWrites int    `json:"flash_writes"`
	Version     string `json:"version"` // the intact version that finally runs
	Booted      bool   `json:"booted"`
	Problem     string `json:"problem,omitempty"`
}

// cutAll cuts the power count times, and writes result.json.
func (r *recording) cutAll(count, boots int, random *rand.Rand, logf func(string, ...any)) error {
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
	// Sort the power cuts by time. The numbers of disk writes and flash writes both only grow, so their sum gives the
	// sequence.
	slices.SortFunc(cuts, func(a, b cut) int { return a.disk + a.flash - b.disk - b.flash })
	for i, c := range cuts {
		if err := errors.Join(disk.cut(c.disk, true, random), flash.cut(c.flash, false, random)); err != nil {
			return err
		}
		o := outcome{Phase: names[c], DiskWrites: c.disk - r.diskBegan, FlashWrites: c.flash - r.flashBegan}
		o.Version, err = r.simulateBoot(disk.file, flash.file, releases)
		if i*boots/count != (i+1)*boots/count && err == nil {
			o.Booted = true
			err = r.boot(o.Version, logf)
		}
		if err != nil {
			o.Problem = err.Error()
			logf("cut %d, %s: %v", i, o.Phase, err)
		}
		list = append(list, o)
	}
	return r.report(list, logf)
}

func (r *recording) open(name, from string, s stream) (*device, error) {
	path := filepath.Join(r.dir, name+"-cut")
	if err := copyFile(filepath.Join(r.dir, from), path); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	return &device{file: f, stream: s}, err
}

// simulateBoot returns the version that would start from the given disk and flash.
func (r *recording) simulateBoot(disk, flash *os.File, releases map[string]release) (string, error) {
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
		err = extractVariables(content, m.vars)
	}
	if err != nil {
		return "", err
	}
	return m.start()
}

// boot starts an emulated machine from the disk as a power cut left it, and checks that it runs the expected version.
func (r *recording) boot(want string, logf func(string, ...any)) error {
	dir := filepath.Join(r.dir, "booted")
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o755)); err != nil {
		return err
	}
	if err := errors.Join(copyFile(filepath.Join(r.dir, "disk-cut"), filepath.Join(dir, "disk.img")),
		copyFile(filepath.Join(r.dir, "flash-cut"), filepath.Join(dir, "vars.fd"))); err != nil {
		return err
	}
	m, err := emulator.Start(emulator.Options{Name: "host", Dir: dir, MemoryMiB: 768, Steady: true})
	if err != nil {
		return err
	}
	defer m.Kill()
	if _, err := m.Expect(emulator.Prompt, machineTimeout); err != nil {
		return err
	}
	output, err := m.Command(emulator.Prompt, "versions", machineTimeout)
	if err == nil && !strings.Contains(output, "running "+want+",") {
		err = fmt.Errorf("want version %s to run; the console reports: %s", want, output)
	}
	logf("booted: %s", strings.TrimSpace(output))
	return err
}

// releases returns the two releases of the update by version: the original on the disk and the new one in the bundle.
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

// option returns the value of an option on the command line that is embedded in a kernel image.
func option(kernel []byte, name string) string {
	_, text, _ := strings.Cut(string(kernel), name)
	return text[:max(0, strings.IndexAny(text, " \x00"))]
}

func (r *recording) report(list []outcome, logf func(string, ...any)) error {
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
		logf("%-32s%s", p.name, text)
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
		err = fmt.Errorf("after %d of %d power cuts, the machine does not start an intact version", problems, len(list))
	}
	return err
}
