package image

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/testbed/repo"
	"bumpless/image/build"
	"bumpless/watchdog/health"
)

// prpNetwork sets up two PRP interfaces on two bridges inside the emulated machine. After 20 s the bridge of LAN A
// stops forwarding, while all links stay up.
const prpNetwork = `
0 link add sw-a type bridge
0 link add sw-b type bridge
0 link add a1 type veth peer name a1-sw
0 link add a2 type veth peer name a2-sw
0 link add b1 type veth peer name b1-sw
0 link add b2 type veth peer name b2-sw
0 link set a1-sw master sw-a up
0 link set a2-sw master sw-a up
0 link set b1-sw master sw-b up
0 link set b2-sw master sw-b up
0 link set sw-a up
0 link set sw-b up
0 link set a1 up
0 link set a2 up
0 link set b1 up
0 link set b2 up
0 link add prp1 type hsr slave1 a1 slave2 b1 proto 1
0 link add prp2 type hsr slave1 a2 slave2 b2 proto 1
0 address add 10.0.0.1/24 dev prp1
0 link set prp1 up
0 link set prp2 up
20 link set a2-sw nomaster
`

// PRP sends every frame over two LANs. The image's kernel reports which nodes it sees on each of them, so the health
// check can detect a LAN that carries no frames.
func TestE2EDeadPRPLegIsDetected(t *testing.T) {
	dir := t.TempDir()
	console := bootPRPMachine(t, dir)
	began := time.Now()
	for time.Since(began) < 4*time.Minute {
		b, _ := os.ReadFile(console)
		for line := range strings.Lines(strings.ReplaceAll(string(b), "\r", "")) {
			var r health.Report
			if !strings.HasPrefix(line, "{") || json.Unmarshal([]byte(line), &r) != nil {
				continue
			}
			for _, f := range r.Findings {
				if f.Rule == "prp_nodes" && f.Component == "LAN A leg (a1)" && f.State == health.Degraded {
					t.Logf("%v after the start: %s: %s", time.Since(began).Round(time.Second), f.Component, f.Summary)
					return
				}
				if f.Rule == "prp_nodes" && f.State == health.Degraded {
					t.Fatalf("the wrong leg is dead: %+v", f)
				}
			}
		}
		time.Sleep(time.Second)
	}
	b, _ := os.ReadFile(console)
	t.Fatalf("no finding about leg a1; end of the machine's console output: %s", b[max(0, len(b)-4000):])
}

// bootPRPMachine boots the image's kernel with guests/sensorguest as init. It returns the path of the serial log.
func bootPRPMachine(t *testing.T, dir string) (console string) {
	t.Helper()
	kernel, console := imageKernel(t), filepath.Join(dir, "console")
	files := append([]build.File{
		{Path: "network", Mode: 0o644, Data: []byte(prpNetwork)},
		initOf(t, dir, "sensorguest"),
	}, withLibraries(t, "ip")...)
	packed, err := build.Initramfs(kernel, []string{"bridge", "veth", "hsr"}, files...)
	if err != nil {
		t.Fatal(err)
	}
	initrd := filepath.Join(dir, "initrd")
	if err := os.WriteFile(initrd, packed, 0o600); err != nil {
		t.Fatal(err)
	}
	machine := exec.Command("qemu-system-x86_64", "-M", "q35", "-accel", "tcg", "-cpu", "max", "-m", "512",
		"-nodefaults", "-display", "none", "-no-reboot",
		"-kernel", filepath.Join(kernel, "vmlinuz"), "-initrd", initrd,
		"-append", "console=ttyS0 quiet mitigations=off panic=1", "-serial", "file:"+console)
	var output strings.Builder
	machine.Stderr = &output
	if err := machine.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = machine.Process.Kill()
		_ = machine.Wait()
		if t.Failed() && output.Len() > 0 {
			t.Log("QEMU:", output.String())
		}
	})
	return console
}

// imageKernel returns the folder with the image's kernel and its modules.
func imageKernel(t *testing.T) string {
	t.Helper()
	found, err := filepath.Glob(repo.Root() + "/out/cache/debian/kernel/usr/lib/modules/*")
	if err != nil || len(found) != 1 {
		t.Fatalf("%d kernels of the image, want 1: run `make image`", len(found))
	}
	return found[0]
}

// initOf compiles a program of the test bed to be an emulated machine's init.
func initOf(t *testing.T, dir, name string) build.File {
	t.Helper()
	program := filepath.Join(dir, name)
	compile := exec.Command("go", "build", "-trimpath", "-ldflags=-s -w", "-o", program,
		"bumpless/appliance/testbed/guests/"+name)
	compile.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := compile.CombinedOutput(); err != nil {
		t.Fatalf("compile %s: %v: %s", name, err, out)
	}
	return fileAt(t, "init", program)
}

func fileAt(t *testing.T, path, source string) build.File {
	t.Helper()
	b, err := os.ReadFile(source)
	if err != nil {
		t.Fatal(err)
	}
	return build.File{Path: path, Mode: 0o755, Data: b}
}

// withLibraries returns the named programs of this machine and their shared libraries, as initramfs files.
func withLibraries(t *testing.T, names ...string) (files []build.File) {
	t.Helper()
	libraries := map[string]bool{}
	for _, name := range names {
		program, err := exec.LookPath(name)
		if err != nil {
			t.Fatal(err)
		}
		out, err := exec.Command("ldd", program).Output()
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, fileAt(t, name, program))
		for word := range strings.FieldsSeq(string(out)) {
			if strings.HasPrefix(word, "/") && !libraries[word] {
				libraries[word] = true
				files = append(files, fileAt(t, word[1:], word))
			}
		}
	}
	return files
}
