package build

import (
	"bytes"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// maxModule is the maximum size of a decompressed kernel module in bytes. Debian's largest is under 20 MiB.
const maxModule = 64 << 20

// maxModinfo is the maximum size of a module's .modinfo section in bytes. In Debian's modules it is a few kilobytes.
const maxModinfo = 1 << 20

// moduleClosure returns the decompressed contents of the named modules and their dependencies, with dependencies first.
// It reads the dependencies from each module's .modinfo section, so it does not need depmod. It skips built-in modules.
func moduleClosure(modulesDir string, names []string) ([]File, error) {
	index, err := indexModules(modulesDir)
	if err != nil {
		return nil, err
	}
	builtIn, err := builtInModules(modulesDir)
	if err != nil {
		return nil, err
	}
	c := closure{index: index, done: builtIn}
	for _, name := range names {
		if err := c.add(name); err != nil {
			return nil, err
		}
	}
	return c.files, nil
}

type closure struct {
	index map[string]string
	done  map[string]bool // modules that are already added or are built in
	files []File
}

func (c *closure) add(name string) error {
	name = moduleName(name)
	if c.done[name] {
		return nil
	}
	c.done[name] = true
	path, ok := c.index[name]
	if !ok {
		return fmt.Errorf("kernel module %s is neither installed nor built in", name)
	}
	data, err := readModule(path)
	if err != nil {
		return fmt.Errorf("read kernel module %s: %w", name, err)
	}
	depends, err := moduleDepends(data)
	if err != nil {
		return fmt.Errorf("read kernel module %s: %w", name, err)
	}
	for _, d := range depends {
		if err := c.add(d); err != nil {
			return err
		}
	}
	c.files = append(c.files, File{Path: name + ".ko", Mode: 0o644, Data: data})
	return nil
}

// moduleName returns the canonical module name for a module name or file name.
func moduleName(file string) string {
	base, _ := strings.CutSuffix(strings.TrimSuffix(filepath.Base(file), ".xz"), ".ko")
	return strings.ReplaceAll(base, "-", "_")
}

// builtInModules returns the names in modules.builtin, if there is one.
func builtInModules(dir string) (map[string]bool, error) {
	names := map[string]bool{}
	list, err := readBounded(filepath.Join(dir, "modules.builtin"), maxModinfo)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("look for kernel modules: %w", err)
	}
	for _, path := range strings.Fields(string(list)) {
		names[moduleName(path)] = true
	}
	return names, nil
}

// indexModules maps the name of each module below dir to its path.
func indexModules(dir string) (map[string]string, error) {
	index := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if !strings.HasSuffix(strings.TrimSuffix(d.Name(), ".xz"), ".ko") || !d.Type().IsRegular() {
			return nil
		}
		name := moduleName(d.Name())
		if before, twice := index[name]; twice {
			return fmt.Errorf("%s and %s are both called %s", before, path, name)
		}
		index[name] = path
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("look for kernel modules: %w", err)
	}
	return index, nil
}

// readModule returns a module's ELF contents; Debian compresses them with xz
// from 6.12 on.
func readModule(path string) ([]byte, error) {
	if !strings.HasSuffix(path, ".xz") {
		return readBounded(path, maxModule)
	}
	cmd := exec.Command("xz", "-dc", path)
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("xz -dc %s (package xz-utils): %w", path, err)
	}
	data, readErr := io.ReadAll(io.LimitReader(out, maxModule+1))
	tooLarge := len(data) > maxModule
	if tooLarge {
		out.Close() // this terminates xz, so its exit status is meaningless
	}
	err = cmd.Wait()
	switch {
	case tooLarge:
		return nil, fmt.Errorf("%s has more than %d bytes when it is decompressed", path, maxModule)
	case readErr != nil:
		return nil, fmt.Errorf("xz -dc %s: %w", path, readErr)
	case err != nil:
		return nil, fmt.Errorf("xz -dc %s: %w", path, err)
	}
	return data, nil
}

func readBounded(path string, limit int64) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if info.Size() > limit {
		return nil, fmt.Errorf("%s has %d bytes, more than %d", path, info.Size(), limit)
	}
	return os.ReadFile(path)
}

// moduleDepends returns the names on the depends= line of .modinfo.
func moduleDepends(data []byte) ([]string, error) {
	f, err := elf.NewFile(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	section := f.Section(".modinfo")
	if section == nil {
		return nil, fmt.Errorf("no .modinfo section")
	}
	if section.Size > maxModinfo {
		return nil, fmt.Errorf("the .modinfo section has %d bytes, more than %d", section.Size, maxModinfo)
	}
	info, err := section.Data()
	if err != nil {
		return nil, err
	}
	for _, line := range strings.Split(string(info), "\x00") {
		if list, ok := strings.CutPrefix(line, "depends="); ok && list != "" {
			return strings.Split(list, ","), nil
		}
	}
	return nil, nil
}
