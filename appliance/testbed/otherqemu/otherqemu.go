// Package otherqemu unpacks a QEMU of a different point release than the installed one into a cache directory,
// with all its libraries. It does not install anything.
package otherqemu

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/image/build"
)

// releases lists Debian releases that ship different point releases of QEMU 10.0.
var releases = []string{"trixie", "bookworm-backports"}

// Name is the file name, in the cache, of the wrapper that runs the other QEMU. It takes QEMU's usual arguments.
const Name = "other-qemu"

// Prepare downloads the other QEMU unless it is cached, and returns the path of its wrapper.
// Call it outside the test bed's namespaces, which have no internet access.
func Prepare(ctx context.Context, cache string, progress func(string)) (program string, err error) {
	cache, err = filepath.Abs(cache)
	if err != nil {
		return "", err
	}
	installed, err := version(ctx, "qemu-system-x86_64")
	if err != nil {
		return "", err
	}
	for _, release := range releases {
		if program, err = prepare(ctx, filepath.Join(cache, "qemu-"+release), release, progress); err != nil {
			return "", fmt.Errorf("prepare another QEMU: %w", err)
		}
		if other, err := version(ctx, program); err != nil {
			return "", err
		} else if other != installed {
			link := filepath.Join(cache, Name)
			return link, errors.Join(os.RemoveAll(link), os.Symlink(program, link))
		}
	}
	return "", fmt.Errorf("prepare another QEMU: Debian's %s both ship the installed version, %s",
		strings.Join(releases, " and "), installed)
}

// prepare unpacks the QEMU of one Debian release. A lock file serializes concurrent test packages.
func prepare(ctx context.Context, dir, release string, progress func(string)) (program string, err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	lock, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return "", err
	}
	defer lock.Close() // closing the file releases the lock
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		return "", err
	}
	root, err := build.Unpack(ctx, dir, release, progress, "qemu-system-x86")
	if err != nil {
		return "", err
	}
	program = filepath.Join(dir, "qemu-system-x86_64")
	err = os.WriteFile(program+".new", []byte(script(root)), 0o755)
	return program, errors.Join(err, os.Rename(program+".new", program))
}

// script returns a shell script that runs the QEMU under root with the libraries and dynamic loader of its release.
func script(root string) string {
	return fmt.Sprintf(`#!/bin/sh
root=%s
export QEMU_MODULE_DIR=$root/usr/lib/x86_64-linux-gnu/qemu
exec $root/usr/lib64/ld-linux-x86-64.so.2 --library-path $root/usr/lib/x86_64-linux-gnu:$root/lib/x86_64-linux-gnu \
  $root/usr/bin/qemu-system-x86_64 -L $root/usr/share/qemu -L $root/usr/share/seabios "$@"
`, root)
}

// version returns the version string that a QEMU binary prints.
func version(ctx context.Context, program string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, program, "--version").Output()
	if err != nil {
		return "", fmt.Errorf("ask %s for its version: %w", program, err)
	}
	line, _, _ := strings.Cut(string(out), "(")
	return strings.TrimSpace(line), nil
}
