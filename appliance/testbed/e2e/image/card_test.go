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
	cardMAC = "52:54:00:00:01:01" // that cardhost gives the guest's card
	// bootWait is for an emulated server, or a guest in it, on busy cores.
	bootWait = 8 * time.Minute
)

// An emulated server makes a virtual function of its network card (an igb) and gives it to a guest: the
// server's kernel, its IOMMU, vfio-pci and QEMU's command line are the real ones. The card tags the guest's
// frames.
func TestE2EAGuestIsHeardByAVirtualFunctionOfItsHostsCard(t *testing.T) {
	b := newCardBed(t)
	began, host := time.Now(), b.boot("host-a")
	host.order("alone 7")
	b.hears(host, cardCable)
	t.Logf("heard %v after the start", time.Since(began).Round(time.Second))
	if got := b.lan.Source().String(); got != cardMAC {
		t.Errorf("the guest sends from %s; want the address that its host gave the virtual function", got)
	}
	if got := b.lan.VLAN(); got != 7 {
		t.Errorf("the guest sends in VLAN %d; want that of the virtual function, 7", got)
	}
}

// A guest that has a card and a port which stands in for it sends by the card; by the port when the card is
// taken away, as before a move; and by the card again when that move is called off.
func TestE2EAPortStandsInForAVirtualFunction(t *testing.T) {
	b := newCardBed(t)
	host := b.boot("host-a")
	host.order("start")
	b.usesItsCard(host)
	b.lan.Gap()
	host.order("take")
	byPort := b.hears(host, portCable)
	t.Logf("the card was taken away: largest gap %v", b.gap())
	host.says("DONE take")
	host.order("give")
	byCard := b.hears(host, cardCable)
	t.Logf("it was given back after %v by the port: largest gap %v", byCard.Sub(byPort).Round(time.Millisecond), b.gap())
	b.heardOneGuest()
}

// What a protection wants of its host, on the image's kernel: a realtime vCPU on a CPU of its own, huge
// pages, and a port in a VLAN whose frames the kernel carries.
func TestE2EARealtimeGuestIsHeardByVhostInItsVLAN(t *testing.T) {
	b := newCardBed(t)
	host := b.boot("host-a")
	host.order("realtime")
	host.says("protguest: READY")
	b.hears(host, portCable)
	if got := b.lan.VLAN(); got != 9 {
		t.Errorf("the guest sends in VLAN %d; want that of its port, 9", got)
	}
	time.Sleep(3 * time.Second) // 150 frames
	host.order("threads")
	host.says("DONE threads")
	for _, want := range []string{`CPU 0/KVM: policy 1 on CPUs 1,`, `vhost-\d+: policy 0 on CPUs 0, woken \d\d+ times`} { // 1 is SCHED_FIFO
		if !regexp.MustCompile(want).Match(host.lastWords()) {
			t.Errorf("no thread of QEMU is %q: %s", want, host.lastWords())
		}
	}
}

// cardBed is a LAN with emulated servers whose cards make virtual functions.
type cardBed struct {
	t           *testing.T
	dir, initrd string
	lan         *LAN
}

func newCardBed(t *testing.T) *cardBed {
	t.Helper()
	dir, err := os.MkdirTemp("", "card") // short: a socket's path has 108 bytes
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

// Cables by which a server's guest can send: that of the card with the virtual functions, and that of the
// bridge with the guest's port.
const (
	cardCable = ""
	portCable = "-port"
)

// hears the guest from that server by that cable, from now on, and says when.
func (b *cardBed) hears(host *cardHost, cable string) time.Time {
	b.t.Helper()
	err := errors.New("it failed")
	for end := time.Now().Add(bootWait); time.Now().Before(end) && !host.failed(); {
		if _, _, err = b.lan.Await(host.name+cable, time.Second); err == nil {
			return time.Now()
		}
	}
	b.t.Fatalf("%s: %v; its last words: %s", host.name, err, host.lastWords())
	return time.Time{}
}

// usesItsCard waits until the guest has started, and has sent by the card alone for a while.
func (b *cardBed) usesItsCard(host *cardHost) {
	b.t.Helper()
	host.says("protguest: READY")
	for since := b.hears(host, cardCable); time.Since(since) < 2*time.Second; {
		if _, cable, err := b.lan.Await("", bootWait); err != nil || cable != host.name+cardCable {
			since = b.hears(host, cardCable)
		}
	}
}

// gap is the largest between two frames of the guest since it was asked last.
func (b *cardBed) gap() time.Duration { return b.lan.Gap().Round(time.Millisecond) }

// heardOneGuest is what the bus says of one that was never started anew.
func (b *cardBed) heardOneGuest() {
	b.t.Helper()
	if boots := b.lan.Boots(); len(boots) != 1 {
		b.t.Errorf("boot IDs %08x were heard; want one", boots)
	}
}

// cardHost is a server that runs the program of that name.
type cardHost struct {
	t             *testing.T
	name, console string // a file
	read          int    // of the console
	line          net.Conn
}

// boot a server on the image's kernel, with two cards on the LAN.
func (b *cardBed) boot(name string) *cardHost {
	t := b.t
	t.Helper()
	h := &cardHost{t: t, name: name, console: filepath.Join(b.dir, name+".log")}
	socket := filepath.Join(b.dir, name+".line")
	// KVM of a real-time kernel wants a TSC of constant rate, which this CPU does not claim to have.
	const options = "console=ttyS0 quiet mitigations=off panic=1 tsc=reliable no_timer_check setcpuid=constant_tsc"
	// The second CPU is for all that is not the guest: without it a guest takes too long to let its card go.
	machine := exec.Command("qemu-system-x86_64", "-M", "q35", "-accel", "tcg", "-cpu", "max,+svm,+npt", "-smp", "2", "-m", "1024", "-nodefaults", "-display", "none", "-no-reboot",
		"-device", "intel-iommu,intremap=on", "-device", "pcie-root-port,id=port0", "-netdev", b.lan.Port("bus", name),
		"-device", "igb,bus=port0,netdev=bus",
		"-netdev", b.lan.Port("bridge", name+portCable), "-device", "virtio-net-pci,netdev=bridge,romfile=,mac=52:54:00:00:03:01",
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
	h.says("cardhost: READY")
	var err error
	if h.line, err = net.Dial("unix", socket); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { h.line.Close() })
	// QEMU's serial port takes nothing more once the connection is full, and that is after 278 characters:
	// then whatever prints in the server waits for ever.
	go func() { _, _ = io.Copy(io.Discard, h.line) }()
	return h
}

// order something of it.
func (h *cardHost) order(line string) {
	h.t.Helper()
	if _, err := fmt.Fprintln(h.line, line); err != nil {
		h.t.Fatal(err)
	}
}

// says waits until it has said that, after what was waited for last.
func (h *cardHost) says(text string) {
	h.t.Helper()
	for end := time.Now().Add(bootWait); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		said, err := os.ReadFile(h.console)
		if err != nil && !os.IsNotExist(err) {
			h.t.Fatal(err)
		}
		said = said[min(h.read, len(said)):]
		if i := bytes.Index(said, []byte(text)); i >= 0 {
			h.read += i + len(text)
			return
		}
		if h.failed() {
			break
		}
	}
	h.t.Fatalf("%s did not say %q; its last words: %s", h.name, text, h.lastWords())
}

// failed tells whether an order was not carried out, which ends the server.
func (h *cardHost) failed() bool { return bytes.Contains(h.lastWords(), []byte("cardhost: FAILED")) }

func (h *cardHost) lastWords() []byte {
	b, _ := os.ReadFile(h.console)
	return b[max(0, len(b)-4000):]
}

// cardHostFiles are a server's initramfs: QEMU of this machine, and the guest's kernel and initramfs. QEMU
// hides a card from a guest without the driver of the port that stands in for it, virtio_net.
func cardHostFiles(t *testing.T, dir, modules string) []byte {
	t.Helper()
	guest, err := build.Initramfs(modules, []string{"igbvf", "virtio_pci", "virtio_net", "virtio_rng"}, initOf(t, dir, "protguest"))
	if err != nil {
		t.Fatal(err)
	}
	files := []build.File{initOf(t, dir, "cardhost"), {Path: "guest/initrd", Mode: 0o644, Data: guest}, fileAt(t, "guest/vmlinuz", filepath.Join(modules, "vmlinuz")), {Path: "run", Mode: 0o040755}}
	files = append(files, withLibraries(t, "qemu-system-x86_64", "ip")...)
	for _, path := range []string{"/usr/share/seabios/bios-256k.bin", "/usr/share/qemu/linuxboot_dma.bin", "/usr/share/qemu/kvmvapic.bin"} {
		files = append(files, fileAt(t, path[1:], path))
	}
	packed, err := build.Initramfs(modules, []string{"igb", "virtio_pci", "virtio_net", "bridge", "tun", "vhost_net", "vfio_pci", "vfio_iommu_type1", "kvm_amd"}, files...)
	if err != nil {
		t.Fatal(err)
	}
	return packed
}
