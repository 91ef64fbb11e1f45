package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"bumpless/appliance/host/programs"
	"bumpless/appliance/testbed/emulator"
	"bumpless/appliance/testbed/repo"
)

// notNeeded lists the packages of programs.All that the control file need not name.
var notNeeded = map[string]string{
	"dash": "essential", "dpkg": "essential",
	"busybox": "only an appliance", "cryptsetup-bin": "only an appliance", "e2fsprogs": "only an appliance",
}

func TestPackageNamesEveryProgramThatBumplessRuns(t *testing.T) {
	control, err := debianFiles.ReadFile("debian/control")
	must(t, err)
	lines := regexp.MustCompile(`(?m)^(Depends|Recommends|Suggests):.*`).FindAllString(string(control), -1)
	named := strings.Fields(strings.ReplaceAll(strings.Join(lines, " "), ",", " "))
	for _, p := range programs.All {
		if !slices.Contains(named, p.Package) && notNeeded[p.Package] == "" {
			t.Errorf("Bumpless runs %s, but debian/control does not name the package %s", p.Name, p.Package)
		}
	}
}

func TestDpkgSortsACandidateBeforeItsRelease(t *testing.T) {
	command(t, ".", "dpkg", "--compare-versions", debianVersion("1.0.0-rc1"), "lt", debianVersion("1.0.0"))
}

func TestAPurgeKeepsEveryFolderWithDisks(t *testing.T) {
	root := t.TempDir()
	below := strings.NewReplacer("/var/", root+"/var/", "/etc/", root+"/etc/", "/run/", root+"/run/", "/sys/", root+"/sys/")
	stays := map[string]bool{
		"disks/a.img": true, "state/disks/b.img": true, "pool/vms/c.img": true, "records/1": false,
	}
	write := func(path, text string) {
		must(t, os.MkdirAll(filepath.Dir(below.Replace(path)), 0o700))
		must(t, os.WriteFile(below.Replace(path), []byte(below.Replace(text)), 0o600))
	}
	for file := range stays {
		write("/var/lib/bumpless/"+file, "")
	}
	write("/etc/bumpless/host.yaml", "state_dir: /var/lib/bumpless/state\ndisk_dirs: [/var/lib/bumpless/pool/vms]\n")
	script, err := debianFiles.ReadFile("debian/postrm")
	must(t, err)
	command(t, root, "sh", "-c", below.Replace(string(script)), "postrm", "purge")
	for file, want := range stays {
		if _, err := os.Stat(root + "/var/lib/bumpless/" + file); (err == nil) != want {
			t.Errorf("after a purge, %s gives %v; want it kept: %v", file, err, want)
		}
	}
}

// buildPackage returns the path of a new package. It compiles the program only if programs lacks it.
func buildPackage(t *testing.T, version string, programs map[string]string) string {
	t.Helper()
	r := &release{
		options: options{version: version}, root: repo.Root(), dir: t.TempDir(), work: t.TempDir(),
		source: source{time: time.Unix(1_700_000_000, 0)}, programs: programs,
	}
	must(t, r.debianPackage(t.Context()))
	return r.packageFile()
}

func TestE2ELongPackageIsReproducibleAndComplete(t *testing.T) {
	path := buildPackage(t, "0.1.0", map[string]string{})
	first, err := os.ReadFile(path)
	must(t, err)
	defer syscall.Umask(syscall.Umask(0o077))
	t.Setenv("TZ", "Asia/Tokyo")
	second, err := os.ReadFile(buildPackage(t, "0.1.0", map[string]string{}))
	must(t, err)
	if !bytes.Equal(first, second) {
		t.Error("two builds of the package differ")
	}
	contents := command(t, ".", "dpkg-deb", "--contents", path)
	for _, name := range []string{"bin/bumpless", "lib/systemd/system/bumpless.service", "share/man/man1/bumpless.1.gz",
		"share/zsh/vendor-completions/_bumpless", "share/doc/bumpless/copyright", "share/doc/bumpless/docs/index.md"} {
		if !strings.Contains(contents, " ./usr/"+name+"\n") {
			t.Errorf("the package lacks /usr/%s", name)
		}
	}
}

func TestE2ELongPackageInstallsUpgradesAndPurgesOnDebian(t *testing.T) {
	dir, err := os.MkdirTemp("", "bl") // keep it short: socket paths are limited to 108 bytes
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	compiled := map[string]string{}
	must(t, os.Rename(buildPackage(t, "0.1.0", compiled), filepath.Join(dir, "old.deb")))
	must(t, os.Rename(buildPackage(t, "0.1.1", compiled), filepath.Join(dir, "new.deb")))
	command(t, dir, "tar", "-cf", "files.tar", "old.deb", "new.deb", "-C", repo.Path("appliance/release/testdata"),
		"lifecycle.sh")
	debian := repo.Path("out/cache/debian-3.img")
	must(t, emulator.UnpackDebian(debian, dir))
	image, err := os.Stat(debian)
	must(t, err)
	m, err := emulator.Start(emulator.Options{
		Name: "debian", Dir: dir, Direct: dir, Image: debian, DiskSize: image.Size(), MemoryMiB: 1024,
		Drive:  filepath.Join(dir, "files.tar"),
		Steady: true, // otherwise systemd's timeouts expire on a busy machine
	})
	must(t, err)
	t.Cleanup(m.Kill)
	const patience = 20 * time.Minute // long enough for an emulated machine on busy cores
	_, err = m.Expect(emulator.DebianPrompt, patience)
	must(t, err)
	out, err := m.Command(emulator.DebianPrompt, "cd /tmp; tar xf /dev/vdb; sh lifecycle.sh 2>&1 | cat; cd", patience)
	t.Log(out)
	if err != nil || !strings.Contains(out, "all steps passed") {
		t.Errorf("lifecycle.sh did not pass: %v", err)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// command runs a program in dir, and returns its output.
func command(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	c := exec.Command(name, args...)
	c.Dir = dir
	out, err := c.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %q: %v: %s", name, args, err, out)
	}
	return string(out)
}
