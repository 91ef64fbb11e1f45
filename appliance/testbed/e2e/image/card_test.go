package image

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	. "bumpless/appliance/testbed/emulator"
	"bumpless/image/build"
)

const (
	cardMAC = "52:54:00:00:01:01" // address that cardhost assigns to the guest's card
	// bootWait is how long an emulated server, or a guest in it, may take to boot on a busy machine.
	bootWait = 8 * time.Minute
)

// An emulated server passes a virtual function of its igb network card to a guest. The server's kernel, the IOMMU,
// vfio-pci and QEMU's command line are the real ones. The card adds the VLAN tag to the guest's frames.
func TestE2EGuestSendsThroughVirtualFunction(t *testing.T) {
	b := newCardBed(t)
	began, host := time.Now(), b.boot("host-a")
	host.send("alone 7")
	b.awaitFrame(host, cardCable)
	t.Logf("first frame %v after the start", time.Since(began).Round(time.Second))
	if got := b.lan.Source().String(); got != cardMAC {
		t.Errorf("the guest sends from %s; want the address that its host gave the virtual function", got)
	}
	if got := b.lan.VLAN(); got != 7 {
		t.Errorf("the guest sends in VLAN %d; want the virtual function's VLAN, 7", got)
	}
}

// The image's kernel provides what a protection guest needs: a real-time vCPU on a dedicated CPU, huge pages, and a
// vhost port in a VLAN.
func TestE2ERealtimeGuestSendsThroughVhostInItsVLAN(t *testing.T) {
	b := newCardBed(t)
	host := b.boot("host-a")
	host.send("realtime")
	host.expect("protguest: READY")
	b.awaitFrame(host, portCable)
	if got := b.lan.VLAN(); got != 9 {
		t.Errorf("the guest sends in VLAN %d; want its port's VLAN, 9", got)
	}
	time.Sleep(3 * time.Second) // 150 frames
	host.send("threads")
	host.expect("DONE threads")
	// 1 is SCHED_FIFO.
	for _, want := range []string{`CPU 0/KVM: policy 1 on CPUs 1,`,
		`vhost-\d+: policy 0 on CPUs 0, woken \d\d+ times`} {
		if !regexp.MustCompile(want).Match(host.consoleTail()) {
			t.Errorf("no thread of QEMU matches %q: %s", want, host.consoleTail())
		}
	}
}

// cardBed is a LAN of emulated servers with SR-IOV network cards.
type cardBed struct {
	t           *testing.T
	dir, initrd string
	lan         *LAN
}

func newCardBed(t *testing.T) *cardBed {
	t.Helper()
	dir, err := os.MkdirTemp("", "card") // keep it short: a socket path is limited to 108 bytes
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	b := &cardBed{t: t, dir: dir, initrd: filepath.Join(dir, "initrd")}
	if b.lan, err = NewLAN(dir, "bus"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.lan.Close() })
	if err := os.WriteFile(b.initrd, cardHostFiles(t, dir, imageKernel(t)), 0o600); err != nil {
		t.Fatal(err)
	}
	return b
}

// Each emulated server has two cables to the LAN, named by these suffixes. cardCable is plugged into the SR-IOV card
// that is passed through to the guest. portCable carries the traffic of the guest's virtio port.
const (
	cardCable = ""
	portCable = "-port"
)

// awaitFrame waits for a new guest frame on the given cable of the server, and returns its arrival time.
func (b *cardBed) awaitFrame(host *cardHost, cable string) time.Time {
	b.t.Helper()
	err := errors.New("the server failed")
	for end := time.Now().Add(bootWait); time.Now().Before(end) && !host.failed(); {
		if _, _, err = b.lan.Await(host.name+cable, time.Second); err == nil {
			return time.Now()
		}
	}
	b.t.Fatalf("%s: %v; end of its console output: %s", host.name, err, host.consoleTail())
	return time.Time{}
}

// cardHost is an emulated server whose init process is guests/cardhost.
type cardHost struct {
	t             *testing.T
	name, console string // console is the path of the serial log
	read          int    // bytes of the serial log consumed so far
	line          net.Conn
}

// boot starts a server on the image's kernel, with two network cards on the LAN.
func (b *cardBed) boot(name string) *cardHost {
	t := b.t
	t.Helper()
	h := &cardHost{t: t, name: name, console: filepath.Join(b.dir, name+".log")}
	socket := filepath.Join(b.dir, name+".line")
	// KVM in a real-time kernel needs a constant TSC, which the emulated CPU does not advertise.
	const options = "console=ttyS0 quiet mitigations=off panic=1 tsc=reliable no_timer_check setcpuid=constant_tsc"
	// Give the server a second CPU for everything except the guest.
	machine := exec.Command("qemu-system-x86_64", "-M", "q35", "-accel", "tcg", "-cpu", "max,+svm,+npt", "-smp", "2",
		"-m", "1024", "-nodefaults", "-display", "none", "-no-reboot",
		"-device", "intel-iommu,intremap=on", "-device", "pcie-root-port,id=port0", "-netdev", b.lan.Port("bus", name),
		"-device", "igb,bus=port0,netdev=bus",
		"-netdev", b.lan.Port("bridge", name+portCable),
		"-device", "virtio-net-pci,netdev=bridge,romfile=,mac=52:54:00:00:03:01",
		"-kernel", filepath.Join(imageKernel(t), "vmlinuz"), "-initrd", b.initrd, "-append", options,
		"-chardev", "socket,id=line,server=on,wait=off,path="+socket+",logfile="+h.console, "-serial", "chardev:line")
	machine.Stderr = t.Output()
	if err := machine.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = machine.Process.Kill()
		_ = machine.Wait()
	})
	h.expect("cardhost: READY")
	var err error
	if h.line, err = net.Dial("unix", socket); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { h.line.Close() })
	// Read and discard the output of the server's serial port. Otherwise the connection fills up after 278 characters,
	// and every print in the server blocks forever.
	go func() { _, _ = io.Copy(io.Discard, h.line) }()
	return h
}

// send types a command at the server's serial port.
func (h *cardHost) send(line string) {
	h.t.Helper()
	if _, err := fmt.Fprintln(h.line, line); err != nil {
		h.t.Fatal(err)
	}
}

// expect waits until the server prints text, after the previously expected text.
func (h *cardHost) expect(text string) {
	h.t.Helper()
	for end := time.Now().Add(bootWait); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		output, err := os.ReadFile(h.console)
		if err != nil && !os.IsNotExist(err) {
			h.t.Fatal(err)
		}
		output = output[min(h.read, len(output)):]
		if i := bytes.Index(output, []byte(text)); i >= 0 {
			h.read += i + len(text)
			return
		}
		if h.failed() {
			break
		}
	}
	h.t.Fatalf("%s did not print %q; end of its console output: %s", h.name, text, h.consoleTail())
}

// failed reports whether a command failed, which powers the server off.
func (h *cardHost) failed() bool { return bytes.Contains(h.consoleTail(), []byte("cardhost: FAILED")) }

func (h *cardHost) consoleTail() []byte {
	b, _ := os.ReadFile(h.console)
	return b[max(0, len(b)-4000):]
}

// cardHostFiles returns a server's initramfs, with this machine's QEMU and the guest's kernel and initramfs.
func cardHostFiles(t *testing.T, dir, modules string) []byte {
	t.Helper()
	guest, err := build.Initramfs(modules, []string{"igbvf", "virtio_pci", "virtio_net", "virtio_rng"},
		initOf(t, dir, "protguest"))
	if err != nil {
		t.Fatal(err)
	}
	files := []build.File{initOf(t, dir, "cardhost"), {Path: "guest/initrd", Mode: 0o644, Data: guest},
		fileAt(t, "guest/vmlinuz", filepath.Join(modules, "vmlinuz")), {Path: "run", Mode: 0o040755}}
	files = append(files, withLibraries(t, "qemu-system-x86_64", "ip")...)
	for _, path := range []string{"/usr/share/seabios/bios-256k.bin", "/usr/share/qemu/linuxboot_dma.bin",
		"/usr/share/qemu/kvmvapic.bin"} {
		files = append(files, fileAt(t, path[1:], path))
	}
	packed, err := build.Initramfs(modules, []string{"igb", "virtio_pci", "virtio_net", "bridge", "tun", "vhost_net",
		"vfio_pci", "vfio_iommu_type1", "kvm_amd"}, files...)
	if err != nil {
		t.Fatal(err)
	}
	return packed
}
