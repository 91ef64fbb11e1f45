package build

import (
	"debug/elf"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// libraryDirs are where Debian's programs find their libraries.
var libraryDirs = []string{"usr/lib/x86_64-linux-gnu", "usr/lib"}

// interpreter is the path of the dynamic linker.
const interpreter = "usr/lib64/ld-linux-x86-64.so.2"

// rootfs builds a root file system by copying selected files, and their shared libraries, from unpacked packages.
type rootfs struct {
	from, to string
	taken    map[string]bool
}

// take copies every file that matches a pattern, and matching folders recursively. Each pattern must match something.
func (r *rootfs) take(patterns ...string) error {
	for _, pattern := range patterns {
		found, err := filepath.Glob(filepath.Join(r.from, pattern))
		if err != nil || len(found) == 0 {
			return fmt.Errorf("the packages have no %s: %w", pattern, errors.Join(err, fs.ErrNotExist))
		}
		for _, path := range found {
			err := filepath.WalkDir(path, func(path string, d fs.DirEntry, err error) error {
				if err != nil || d.IsDir() {
					return err
				}
				rel, err := filepath.Rel(r.from, path)
				if err != nil {
					return err
				}
				return r.add(rel)
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// add copies one file or symbolic link, together with the link's target or the program's shared libraries.
func (r *rootfs) add(rel string) error {
	if r.taken[rel] {
		return nil
	}
	r.taken[rel] = true
	from, to := filepath.Join(r.from, rel), filepath.Join(r.to, rel)
	info, err := os.Lstat(from)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	if info.Mode()&fs.ModeSymlink != 0 {
		target, err := os.Readlink(from)
		if err != nil {
			return err
		}
		if err := os.Symlink(target, to); err != nil {
			return err
		}
		if !filepath.IsAbs(target) {
			target = filepath.Join("/", filepath.Dir(rel), target)
		}
		return r.add(strings.TrimPrefix(usrMerged(filepath.Clean(target)), "/"))
	}
	data, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	if err := os.WriteFile(to, data, 0o644|info.Mode().Perm()&0o111); err != nil {
		return err
	}
	return r.libraries(from)
}

// usrMerged maps a path in /bin, /sbin, /lib or /lib64 to its location under /usr, where Debian's packages put it.
func usrMerged(path string) string {
	for _, dir := range []string{"/bin/", "/sbin/", "/lib/", "/lib64/"} {
		if strings.HasPrefix(path, dir) {
			return "/usr" + path
		}
	}
	return path
}

// libraries adds the shared libraries that an ELF file needs.
func (r *rootfs) libraries(path string) error {
	f, err := elf.Open(path)
	if err != nil {
		return nil // not an ELF file
	}
	defer f.Close()
	if f.Machine != elf.EM_X86_64 || f.Type != elf.ET_DYN && f.Type != elf.ET_EXEC {
		return nil
	}
	needed, err := f.ImportedLibraries()
	if err != nil || len(needed) == 0 {
		return nil // static
	}
	if err := r.add(interpreter); err != nil {
		return err
	}
	// A program may have private libraries in the folders of its run path, as swtpm does.
	runPaths, err := f.DynString(elf.DT_RUNPATH)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	var dirs []string
	for _, dir := range filepath.SplitList(strings.Join(runPaths, ":")) {
		dirs = append(dirs, strings.TrimPrefix(usrMerged(dir), "/"))
	}
	for _, name := range needed {
		if err := r.library(name, append(dirs, libraryDirs...)); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	return nil
}

// library adds the named library from the first of dirs that has it.
func (r *rootfs) library(name string, dirs []string) error {
	i := slices.IndexFunc(dirs, func(dir string) bool {
		_, err := os.Lstat(filepath.Join(r.from, dir, name))
		return err == nil
	})
	if i < 0 {
		if name == filepath.Base(interpreter) {
			return nil
		}
		return fmt.Errorf("no package provides the required library %s", name)
	}
	return r.add(filepath.Join(dirs[i], name))
}
