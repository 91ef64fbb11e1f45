// Command release builds the files of a release into one folder. `make release` runs it in the repository's root.
//
// The same commit, tools, keys and Debian packages give the same bytes. The folder appears only when all selected parts
// are built and signed. See appliance/docs/howto/release.md.
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"bumpless/image/build"
)

// options are the variables of `make release`.
type options struct {
	version, only    string
	out, cache       string
	keys, devKeys    string
	security         int
	newKeys          bool
	allowDevelopment bool
	allowDirty       bool
}

func main() {
	var o options
	flag.StringVar(&o.version, "version", "", "version of the release")
	flag.StringVar(&o.only, "only", "", "parts to build, separated by commas or spaces; default: all")
	flag.StringVar(&o.out, "out", "out/release", "folder for the release; it is replaced")
	flag.StringVar(&o.cache, "cache", "out/cache", "folder for downloaded packages")
	flag.StringVar(&o.keys, "keys", "", "folder with the signing keys")
	flag.StringVar(&o.devKeys, "development-keys", "out/keys", "folder with the development keys")
	flag.IntVar(&o.security, "security", 1, "security level; a host refuses a release with a lower level than its own")
	flag.BoolVar(&o.newKeys, "generate-keys", false, "generate the keys that the folder lacks")
	flag.BoolVar(&o.allowDevelopment, "allow-development-keys", false, "accept development keys")
	flag.BoolVar(&o.allowDirty, "allow-dirty", false, "accept changes that are not committed")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

// A part is a group of files that ONLY can select.
type part struct {
	name  string
	build func(*release, context.Context) error
}

var parts = []part{
	{"package", (*release).debianPackage},
	{"interfaces", (*release).interfaces},
	{"witness", forSystems("linux/arm64")},
	{"windows", forSystems("windows/amd64")},
	{"macos", forSystems("darwin/arm64", "darwin/amd64")},
	{"image", (*release).image},
}

// release is a release that is being built.
type release struct {
	options
	root      string // the repository
	dir, work string // the finished files, and all others
	source    source
	appliance build.ApplianceOptions
	programs  map[string]string // the compiled programs, by system
}

// validVersion matches the versions that both dpkg and an appliance accept.
var validVersion = regexp.MustCompile(`^[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.]{1,32})?$`)

func run(ctx context.Context, o options) (err error) {
	if !validVersion.MatchString(o.version) {
		return fmt.Errorf("VERSION=%.80q is invalid: want a version such as 1.2.3 or 1.2.3-rc1", o.version)
	}
	selected, err := selectParts(o.only)
	if err != nil {
		return err
	}
	r := &release{options: o, root: ".", programs: map[string]string{}}
	if r.source, err = readSource(ctx, r.root, o.allowDirty); err != nil {
		return err
	}
	if err := r.openKeys(); err != nil {
		return err
	}
	parent, err := filepath.Abs(filepath.Dir(o.out))
	if err == nil {
		err = os.MkdirAll(parent, 0o755)
	}
	if err == nil {
		r.work, err = os.MkdirTemp(parent, "release-*")
	}
	if err != nil {
		return err
	}
	defer os.RemoveAll(r.work)
	r.dir = filepath.Join(r.work, "files")
	if err := errors.Join(os.Mkdir(r.dir, 0o755), os.RemoveAll(o.out)); err != nil {
		return err
	}
	for _, p := range selected {
		fmt.Println("release: build", p.name)
		if err := p.build(r, ctx); err != nil {
			return fmt.Errorf("build %s: %w", p.name, err)
		}
	}
	if err := errors.Join(r.describeBuild(ctx), r.describePrograms(ctx)); err != nil {
		return err
	}
	if err := signFolder(r.dir, r.appliance.UpdateKey); err != nil {
		return err
	}
	if err := os.Rename(r.dir, o.out); err != nil {
		return err
	}
	fmt.Printf("release: version %s is in %s, signed with the key %s\n", o.version, o.out,
		fingerprint(r.appliance.UpdateKey))
	return nil
}

// selectParts returns the parts that selection names, or all parts if selection is empty.
func selectParts(selection string) (selected []part, err error) {
	names := strings.Fields(strings.ReplaceAll(selection, ",", " "))
	var known []string
	for _, p := range parts {
		if known = append(known, p.name); len(names) == 0 || slices.Contains(names, p.name) {
			selected = append(selected, p)
		}
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("ONLY names the unknown part %.80q: want %s", name, strings.Join(known, ", "))
		}
	}
	return selected, nil
}

// source identifies the code of a release.
type source struct {
	commit string
	time   time.Time // of the commit; every file of the release has this time
	dirty  bool
}

func readSource(ctx context.Context, root string, allowDirty bool) (s source, err error) {
	head, err := output(ctx, root, nil, "git", "log", "-1", "--no-show-signature", "--format=%H %ct")
	if err != nil {
		return s, fmt.Errorf("a release is built from a git checkout: %w", err)
	}
	commit, at, _ := strings.Cut(strings.TrimSpace(string(head)), " ")
	seconds, err := strconv.ParseInt(at, 10, 64)
	if err != nil {
		return s, fmt.Errorf("read the time of the commit: %w", err)
	}
	changes, err := output(ctx, root, nil, "git", "status", "--porcelain", "--untracked-files=normal")
	if err != nil {
		return s, err
	}
	if len(changes) > 0 && !allowDirty {
		return s, fmt.Errorf("these changes are not committed, so the release could not be rebuilt; "+
			"commit them, or pass ALLOW_DIRTY=1:\n%.2000s", bytes.TrimRight(changes, "\n"))
	}
	return source{commit: commit, time: time.Unix(seconds, 0), dirty: len(changes) > 0}, nil
}

// openKeys reads the signing keys. It refuses development keys unless the options allow them.
func (r *release) openKeys() (err error) {
	const remedy = "pass KEYS=FOLDER, with NEW_KEYS=1 for the first release, or ALLOW_DEV_KEYS=1 for a trial"
	switch {
	case r.keys == "" && !r.allowDevelopment:
		return errors.New("a release needs its own signing keys: " + remedy)
	case r.keys == "":
		r.keys, err = r.devKeys, build.GenerateKeys(r.devKeys, build.DevelopmentOwner)
	case r.newKeys:
		err = build.GenerateKeys(r.keys, build.ReleaseOwner)
	}
	if err == nil {
		err = r.appliance.OpenKeys(r.keys)
	}
	if err == nil && r.hasDevelopmentKeys() && !r.allowDevelopment {
		err = fmt.Errorf("%s contains development keys: %s", r.keys, remedy)
	}
	return err
}

func (r *release) hasDevelopmentKeys() bool {
	development, err := build.UpdateKey(r.devKeys) // an error means that this checkout has no such key
	return r.appliance.Signer.Owner() == build.DevelopmentOwner || err == nil && development.Equal(r.appliance.UpdateKey)
}

// describeBuild writes BUILD.txt, which names what a rebuild needs.
func (r *release) describeBuild(ctx context.Context) error {
	text := fmt.Sprintf("version: %s\ncommit: %s\nsecurity level: %d\n", r.version, r.source.commit, r.security)
	for _, tool := range [][]string{{"go", "version"}, {"gcc", "--version"}, {"ld", "--version"},
		{"dpkg-deb", "--version"}} {
		out, err := output(ctx, r.root, nil, tool[0], tool[1:]...)
		if err != nil {
			return err
		}
		first, _, _ := strings.Cut(string(out), "\n")
		text += tool[0] + ": " + first + "\n"
	}
	if r.source.dirty {
		text += "NOT FOR PRODUCTION: built with changes that are not committed\n"
	}
	if r.hasDevelopmentKeys() {
		text += "NOT FOR PRODUCTION: signed with development keys\n"
	}
	return os.WriteFile(filepath.Join(r.dir, "BUILD.txt"), []byte(text), 0o644)
}

// file returns the path of a file of the release whose name has the version and then suffix.
func (r *release) file(suffix string) string {
	return filepath.Join(r.dir, "bumpless-"+r.version+suffix)
}

// output runs a program in dir with additional environment variables, and returns its standard output.
func output(ctx context.Context, dir string, env []string, name string, args ...string) ([]byte, error) {
	c := exec.CommandContext(ctx, name, args...)
	var stderr bytes.Buffer
	c.Dir, c.Env, c.Stderr = dir, slices.Concat(os.Environ(), []string{"LC_ALL=C"}, env), &stderr
	out, err := c.Output()
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w: %.4000s", name, strings.Join(args, " "), err, bytes.TrimSpace(stderr.Bytes()))
	}
	return out, nil
}
