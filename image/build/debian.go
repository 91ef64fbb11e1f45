package build

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// The Debian releases that supply an image's packages, independent of the build machine's release. The kernel comes
// from backports, because older kernels lose frames on a PRP device when one LAN is lossy.
const (
	release         = "trixie"
	kernelRelease   = "trixie-backports"
	securityRelease = "trixie-security"
	archiveKeyring  = "/usr/share/keyrings/debian-archive-keyring.gpg"
)

// debian downloads packages as if none were installed. It keeps its own package lists under dir and does not modify the
// build machine.
type debian struct{ dir string }

// Package is a Debian package that went into an image.
type Package struct {
	Name, Version, Architecture string
	Files                       []string // relative to the root
}

// openDebian downloads the package lists of the releases, unless dir already has them. A release whose name ends in
// -security comes from the security archive.
func openDebian(ctx context.Context, dir string, releases []string, progress func(string)) (debian, error) {
	d := debian{dir}
	ready := filepath.Join(dir, "lists", "read")
	if _, err := os.Stat(ready); err == nil {
		return d, nil
	}
	progress("read the package lists of Debian " + releases[0])
	main, security, err := mirrors(ctx)
	if err != nil {
		return d, err
	}
	var sources strings.Builder
	for _, r := range releases {
		archive := main
		if strings.HasSuffix(r, "-security") {
			archive = security
		}
		fmt.Fprintf(&sources, "deb [signed-by=%s] %s %s main\n", archiveKeyring, archive, r)
	}
	err = errors.Join(os.MkdirAll(filepath.Join(dir, "lists", "partial"), 0o755),
		os.WriteFile(filepath.Join(dir, "status"), nil, 0o644),
		os.WriteFile(filepath.Join(dir, "sources.list"), []byte(sources.String()), 0o644))
	if err == nil {
		err = d.apt(ctx, retryDelays, "update")
	}
	if err == nil {
		err = os.WriteFile(ready, nil, 0o644)
	}
	if err != nil {
		return d, fmt.Errorf("read Debian's package lists: %w", err)
	}
	return d, nil
}

// mirrors returns the URLs of the main and security archives in this machine's apt configuration.
func mirrors(ctx context.Context) (main, security string, err error) {
	out, err := exec.CommandContext(ctx, "apt-get", "indextargets", "--format", "$(SITE) $(RELEASE) $(ORIGIN) "+
		"$(REPO_URI)").Output()
	if err != nil {
		return "", "", fmt.Errorf("find a Debian mirror: apt-get indextargets: %w", err)
	}
	for line := range strings.Lines(string(out)) {
		words := strings.Fields(line)
		switch {
		case len(words) != 4 || words[2] != "Debian":
		case strings.Contains(words[1], "security"):
			security = words[3]
		case main == "":
			main = words[3]
		}
	}
	if main == "" || security == "" {
		return "", "", fmt.Errorf("find a Debian mirror: apt has %q as main and %q as security archive, "+
			"but both are needed; run `apt-get update`", main, security)
	}
	return main, security, nil
}

// retryDelays are the pauses between attempts to use a mirror that is down or incomplete.
var retryDelays = []time.Duration{5 * time.Second, 15 * time.Second, 40 * time.Second}

// apt runs apt-get with d's package lists and no installed packages. If that fails, it retries after each delay in
// waits. It makes a failed list download an error; by default apt-get only warns.
func (d debian) apt(ctx context.Context, waits []time.Duration, args ...string) error {
	options := []string{"-qq", "-o", "Dir::Etc::sourcelist=" + filepath.Join(d.dir, "sources.list"), "-o",
		"Dir::Etc::sourceparts=/dev/null",
		"-o", "Dir::State::lists=" + filepath.Join(d.dir, "lists"), "-o",
		"Dir::State::status=" + filepath.Join(d.dir, "status"),
		"-o", "Dir::Cache::pkgcache=", "-o", "Dir::Cache::srcpkgcache=", "-o", "Debug::NoLocking=1", "-o",
		"APT::Sandbox::User=",
		"-o", "Acquire::Languages=none", "-o", "Acquire::IndexTargets::deb::DEP-11::DefaultEnabled=false", "-o",
		"APT::Update::Error-Mode=any"}
	for attempt := 0; ; attempt++ {
		err := run(ctx, d.dir, "apt-get", append(options, args...)...)
		if err == nil || attempt == len(waits) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(waits[attempt]):
		}
	}
}

// unpack downloads the packages and their dependencies, and extracts those that match wanted into root. It reuses a
// cached result. It takes the newest versions outside of backports, or prefers the release from if that is set.
func (d debian) unpack(
	ctx context.Context, root, from string, wanted *regexp.Regexp, progress func(string), packages ...string,
) ([]Package, error) {
	list := root + ".packages"
	// A cache from an older Bumpless release may lack some of the packages.
	names := root + ".names"
	if all, err := readPackages(list); err == nil && containsLines(names, packages) {
		return all, nil
	}
	archives := root + ".archives"
	if err := errors.Join(os.RemoveAll(root), os.MkdirAll(filepath.Join(archives, "partial"), 0o755)); err != nil {
		return nil, fmt.Errorf("fetch packages: %w", err)
	}
	progress("fetch " + strings.Join(packages, ", ") + " and their dependencies")
	args := []string{"-y", "--download-only", "--no-install-recommends", "-o", "Dir::Cache::archives=" + archives}
	if from != "" {
		args = append(args, "-t", from)
	}
	if err := d.apt(ctx, retryDelays, append(append(args, "install"), packages...)...); err != nil {
		return nil, fmt.Errorf("fetch packages: %w", err)
	}
	debs, err := filepath.Glob(filepath.Join(archives, "*.deb"))
	if err != nil {
		return nil, fmt.Errorf("fetch packages: %w", err)
	}
	debs = slices.DeleteFunc(debs, func(deb string) bool { return !wanted.MatchString(filepath.Base(deb)) })
	progress(fmt.Sprintf("unpack %d packages", len(debs)))
	var all []Package
	for _, deb := range debs {
		p, err := unpackOne(ctx, d.dir, deb, root)
		if err != nil {
			return nil, fmt.Errorf("unpack packages: %w", err)
		}
		all = append(all, p)
	}
	text, err := json.Marshal(all)
	if err == nil {
		err = errors.Join(os.WriteFile(list, text, 0o644),
			os.WriteFile(names, []byte(strings.Join(packages, "\n")), 0o644), os.RemoveAll(archives))
	}
	if err != nil {
		return nil, fmt.Errorf("unpack packages: %w", err)
	}
	return all, nil
}

func unpackOne(ctx context.Context, dir, deb, root string) (Package, error) {
	// NAME_VERSION_ARCHITECTURE.deb
	words := strings.Split(strings.ReplaceAll(strings.TrimSuffix(filepath.Base(deb), ".deb"), "%3a", ":"), "_")
	if len(words) != 3 {
		return Package{}, fmt.Errorf("%s is not named like a Debian package", deb)
	}
	p := Package{Name: words[0], Version: words[1], Architecture: words[2]}
	cmd := exec.CommandContext(ctx, "dpkg-deb", "--vextract", deb, root)
	cmd.Dir = dir
	names, err := cmd.Output() // one ./PATH per line
	if err != nil {
		return p, fmt.Errorf("dpkg-deb --vextract %s: %w", deb, err)
	}
	for line := range strings.Lines(string(names)) {
		if name := strings.TrimPrefix(strings.TrimSpace(line), "./"); name != "" && !strings.HasSuffix(name, "/") {
			p.Files = append(p.Files, name)
		}
	}
	return p, nil
}

// containsLines reports whether the file contains all of the given lines.
func containsLines(path string, lines []string) bool {
	text, err := os.ReadFile(path)
	there := strings.Split(string(text), "\n")
	return err == nil && !slices.ContainsFunc(lines, func(line string) bool { return !slices.Contains(there, line) })
}

func readPackages(path string) (list []Package, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return list, json.Unmarshal(text, &list)
}
