package main

import (
	"context"
	"debug/buildinfo"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"bumpless/image/build"
)

// server is the system of the program in the package and in the image. Only this program uses cgo, for libzstd.
const server = "linux/amd64"

// browserLibraries is the folder with the libraries that the web page embeds.
const browserLibraries = "appliance/frontend/web/static/vendor"

// compile builds a main package for a system such as "linux/arm64".
func (r *release) compile(ctx context.Context, pkg, system string, cgo bool, to string) error {
	goos, goarch, _ := strings.Cut(system, "/")
	// Settings of the user who builds must not reach the program.
	env := []string{"GOOS=" + goos, "GOARCH=" + goarch, "GOAMD64=v1", "GOARM64=v8.0", "GOWORK=off", "GOFLAGS=-trimpath",
		"GOEXPERIMENT=", "CGO_ENABLED=0", "CC=gcc", "CGO_CPPFLAGS=", "CGO_CFLAGS=-O2 -g", "CGO_LDFLAGS=-O2 -g"}
	if cgo {
		env = append(env, "CGO_ENABLED=1")
	}
	// With the state of git in the program, a tag on the commit would change its bytes.
	_, err := output(ctx, r.root, env, "go", "build", "-buildvcs=false",
		"-ldflags=-s -w -buildid= -X main.release="+r.version, "-o", to, pkg)
	return err
}

// program returns the path of the bumpless program for a system. It compiles each program once.
func (r *release) program(ctx context.Context, system string) (string, error) {
	if r.programs[system] == "" {
		path := filepath.Join(r.work, system, "bumpless")
		if err := r.compile(ctx, "./appliance", system, system == server, path); err != nil {
			return "", err
		}
		r.programs[system] = path
	}
	return r.programs[system], nil
}

// forSystems returns the function that adds the static programs for the systems to a release.
func forSystems(systems ...string) func(*release, context.Context) error {
	return func(r *release, ctx context.Context) error {
		for _, system := range systems {
			path, err := r.program(ctx, system)
			if err != nil {
				return err
			}
			suffix := "-" + strings.NewReplacer("darwin", "macos", "/", "-").Replace(system)
			if strings.HasPrefix(system, "windows/") {
				suffix += ".exe"
			}
			if err := os.Link(path, r.file(suffix)); err != nil {
				return err
			}
		}
		return nil
	}
}

// image adds the appliance's compressed disk image, its update bundle and its SBOM.
func (r *release) image(ctx context.Context) (err error) {
	o := r.appliance
	o.CacheDir, o.OutDir, o.Init = r.cache, filepath.Join(r.work, "image"), filepath.Join(r.work, "init")
	o.Version, o.Security = r.version, r.security
	o.Progress = func(step string) { fmt.Println("release: image:", step) }
	if o.Embedded, err = r.embedded(); err != nil {
		return err
	}
	if o.Program, err = r.program(ctx, server); err != nil {
		return err
	}
	if err := r.compile(ctx, "./image/initrd", server, false, o.Init); err != nil {
		return err
	}
	a, err := build.Image(ctx, o)
	if err != nil {
		return err
	}
	// Most of the disk is empty.
	if _, err := output(ctx, r.root, []string{"GZIP="}, "gzip", "--no-name", "-1", a.Image); err != nil {
		return err
	}
	return errors.Join(os.Rename(a.Image+".gz", r.file(".img.gz")), os.Rename(a.Bundle, r.file(".bundle")),
		os.Rename(a.SBOM, r.file("-image.cdx.json")))
}

// embedded returns the package URLs of the web page's libraries.
func (r *release) embedded() ([]string, error) {
	text, err := os.ReadFile(filepath.Join(r.root, browserLibraries, "PACKAGES"))
	return strings.Fields(string(text)), err
}

// describePrograms adds the SBOM and the licences of the programs that were compiled.
func (r *release) describePrograms(ctx context.Context) error {
	programs := slices.Sorted(maps.Values(r.programs))
	embedded, err := r.embedded()
	if err != nil {
		return err
	}
	if err := build.WriteSBOM(r.file(".cdx.json"), r.version, programs, nil, embedded); err != nil {
		return err
	}
	text, err := r.licences(ctx, programs...)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(r.dir, "LICENSES.txt"), text, 0o644)
}

// licenceFile matches the names of the files whose text must accompany a binary.
var licenceFile = regexp.MustCompile(`(?i)^(.*licen[cs]e|copying|notice|authors)([.-](md|txt|[a-z]+-[0-9.a-z-]+|mit))?$`)

// licences returns the licence of Bumpless, followed by the licences of all libraries in the programs.
func (r *release) licences(ctx context.Context, programs ...string) ([]byte, error) {
	list := []string{"list", "-m", "-f", "{{.Path}} {{.Dir}}"}
	for _, path := range programs {
		info, err := buildinfo.ReadFile(path)
		if err != nil {
			return nil, err
		}
		for _, m := range info.Deps {
			list = append(list, m.Path)
		}
	}
	modules, err := output(ctx, r.root, nil, "go", list...)
	if err != nil {
		return nil, err
	}
	folders := map[string]string{"the web page": filepath.Join(r.root, browserLibraries)}
	for line := range strings.Lines(string(modules)) {
		name, dir, _ := strings.Cut(strings.TrimSpace(line), " ")
		folders[name] = dir
	}
	own, err := os.ReadFile(filepath.Join(r.root, "LICENSE"))
	if err != nil {
		return nil, err
	}
	text := fmt.Appendf(nil, "Bumpless %s is distributed under the Apache License, Version 2.0. The licences of its "+
		"libraries follow.\nThe Go standard library has the licence of golang.org/x/sys.\n%s", r.version, own)
	for _, name := range slices.Sorted(maps.Keys(folders)) {
		before, dir := len(text), os.DirFS(folders[name])
		err := fs.WalkDir(dir, ".", func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() && d.Name() == "testdata" {
				return fs.SkipDir
			}
			if err != nil || d.IsDir() || !licenceFile.MatchString(d.Name()) {
				return err
			}
			b, err := fs.ReadFile(dir, path)
			text = fmt.Appendf(text, "\n======== %s: %s\n\n%s", name, path, b)
			return err
		})
		if err == nil && len(text) == before {
			err = errors.New("it has no licence file")
		}
		if err != nil {
			return nil, fmt.Errorf("read the licence of %s: %w", name, err)
		}
	}
	return text, nil
}
