package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"debug/elf"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// debianFiles are the package's control file and its scripts.
//
//go:embed debian
var debianFiles embed.FS

// debianPackage adds the Debian package. It contains what `make install` installs, and the files that Debian's policy
// requires.
func (r *release) debianPackage(ctx context.Context) error {
	program, err := r.program(ctx, server)
	if err != nil {
		return err
	}
	tree, err := os.MkdirTemp(r.work, "package-*")
	if err != nil {
		return err
	}
	if _, err := output(ctx, r.root, []string{"MAKEFLAGS="}, "make", "--assume-old=build", "install",
		"OUT="+filepath.Dir(program), "DESTDIR="+tree, "PREFIX=/usr"); err != nil {
		return err
	}
	if err := r.followPolicy(ctx, tree, program); err != nil {
		return err
	}
	if err := r.writeControl(tree, program); err != nil {
		return err
	}
	// The modes and times must not depend on the user's umask or on the time of the build.
	if err := filepath.WalkDir(tree, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return errors.Join(os.Chmod(path, modeOf(strings.TrimPrefix(path, tree), d.IsDir())),
			os.Chtimes(path, r.source.time, r.source.time))
	}); err != nil {
		return err
	}
	_, err = output(ctx, r.root, []string{fmt.Sprint("SOURCE_DATE_EPOCH=", r.source.time.Unix())},
		"dpkg-deb", "--root-owner-group", "-Zgzip", "-z6", "--build", tree, r.packageFile())
	return err
}

func (r *release) packageFile() string {
	return filepath.Join(r.dir, "bumpless_"+r.version+"_amd64.deb")
}

// modeOf returns the mode of a file of the package.
func modeOf(path string, dir bool) fs.FileMode {
	switch {
	case path == "/etc/bumpless/pki":
		return 0o700
	case dir, strings.HasPrefix(path, "/usr/bin/"), strings.HasPrefix(path, "/DEBIAN/") && path != "/DEBIAN/control":
		return 0o755
	}
	return 0o644
}

// followPolicy adds the copyright file and the changelog to the tree, and moves files to where Debian expects them.
func (r *release) followPolicy(ctx context.Context, tree, program string) error {
	share := filepath.Join(tree, "usr/share")
	copyright, err := r.licences(ctx, program)
	if err != nil {
		return err
	}
	if err := errors.Join(
		os.WriteFile(filepath.Join(share, "doc/bumpless/copyright"), copyright, 0o644),
		compress(filepath.Join(r.root, "CHANGELOG.md"), filepath.Join(share, "doc/bumpless/changelog.gz")),
		os.Rename(filepath.Join(share, "zsh/site-functions"), filepath.Join(share, "zsh/vendor-completions")),
	); err != nil {
		return err
	}
	pages, err := os.ReadDir(filepath.Join(share, "man/man1"))
	for _, page := range pages {
		path := filepath.Join(share, "man/man1", page.Name())
		err = errors.Join(err, compress(path, path+".gz"), os.Remove(path))
	}
	return err
}

func compress(from, to string) error {
	text, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, err = w.Write(text)
	return errors.Join(err, w.Close(), os.WriteFile(to, b.Bytes(), 0o644))
}

// writeControl writes the folder DEBIAN of the tree.
func (r *release) writeControl(tree, program string) error {
	glibc, err := glibcOf(program)
	if err != nil {
		return err
	}
	var kib int64
	if err := filepath.Walk(tree, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() { // the size of a folder depends on the file system
			kib += (info.Size() + 1023) / 1024
		}
		return err
	}); err != nil {
		return err
	}
	values := strings.NewReplacer("@VERSION@", debianVersion(r.version), "@GLIBC@", glibc, "@SIZE@", fmt.Sprint(kib))
	files, err := debianFiles.ReadDir("debian")
	err = errors.Join(err, os.Mkdir(filepath.Join(tree, "DEBIAN"), 0o755))
	for _, f := range files {
		text, unread := debianFiles.ReadFile("debian/" + f.Name())
		err = errors.Join(err, unread,
			os.WriteFile(filepath.Join(tree, "DEBIAN", f.Name()), []byte(values.Replace(string(text))), 0o644))
	}
	return err
}

// debianVersion returns the version for dpkg, which sorts 1.0.0~rc1 before 1.0.0.
func debianVersion(version string) string { return strings.Replace(version, "-", "~", 1) }

// glibcOf returns the oldest version of glibc that has all symbols that the program imports.
func glibcOf(program string) (string, error) {
	f, err := elf.Open(program)
	if err != nil {
		return "", err
	}
	defer f.Close()
	symbols, err := f.ImportedSymbols()
	if err != nil {
		return "", fmt.Errorf("read the symbols of %s: %w", program, err)
	}
	newest := 0
	for _, s := range symbols {
		var minor int
		if _, err := fmt.Sscanf(s.Version, "GLIBC_2.%d", &minor); err == nil {
			newest = max(newest, minor)
		}
	}
	return fmt.Sprint("2.", newest), nil
}
