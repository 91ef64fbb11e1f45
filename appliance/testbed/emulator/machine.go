// Package emulator starts appliances from a disk image: QEMU with UEFI firmware, a
// watchdog and a serial port, at which a test types as a person would.
package emulator

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/migrate/qmp"
)

// Firmware of QEMU's PCs (Debian's package ovmf).
const (
	firmwareCode = "/usr/share/OVMF/OVMF_CODE_4M.fd"
	firmwareVars = "/usr/share/OVMF/OVMF_VARS_4M.fd"
)

// Options of a machine.
type Options struct {
	Name      string
	Dir       string // its disk, its firmware's variables and its serial log
	Image     string // copied for a new disk
	DiskSize  int64  // bytes; more than the image, as a real disk
	MemoryMiB int
	CPUs      int
	// LANs that the machine is on, one for each network port.
	LANs []*LAN
	// MAC of the first port; the last digit counts up.
	MAC string
	// Drive is one more disk, read-only; "" for none.
	Drive string
	// Steady: the machine's clocks follow the work that its CPU does, so that a busy host
	// makes it no slower by its own clocks, and no watchdog fires for that. Clocks of
	// several machines drift apart.
	Steady bool
	// TPM: the machine has a TPM 2.0. Without the folder of that name in Dir it is a new one.
	TPM bool
	// Record each write to the disk and to the firmware's flash in disk.log and vars.log
	// (QEMU's blklogwrites). The disk has a cache then, whose contents a power cut loses.
	Record bool
	// KernelOptions are added to the signed command line, as a firmware's SMBIOS
	// strings can where Secure Boot is off.
	KernelOptions string
	// Direct is a unified kernel image that QEMU starts without the firmware, "" for a start
	// as on hardware. It saves half of the time that an emulated machine needs; there are no
	// versions then, and no updates. With Dir itself, the files vmlinuz, initrd and cmdline in it
	// are started.
	Direct string
}

// Machine is a running appliance.
type Machine struct {
	Options
	process *exec.Cmd
	cmdline string // of the kernel that is started without the firmware
	gone    chan struct{}
	serial  net.Conn

	mu    sync.Mutex
	heard bytes.Buffer // not expected yet
	log   *os.File
}

// Start switches a machine on. Its disk is made of the image the first time.
func Start(o Options) (*Machine, error) {
	m := &Machine{Options: o, gone: make(chan struct{})}
	_ = os.Remove(m.Path("serial")) // of the run before
	if err := o.Prepare(); err != nil {
		return nil, fmt.Errorf("start machine %s: %w", o.Name, err)
	}
	if m.Direct != "" {
		var err error
		if m.cmdline, err = unpackKernel(m.Direct, m.Dir); err != nil {
			return nil, fmt.Errorf("start machine %s: %w", o.Name, err)
		}
	}
	for _, file := range []string{"disk.img", "vars.fd"} {
		if !o.Record {
			break
		}
		if err := os.WriteFile(m.Path(logOf(file)), nil, 0o644); err != nil { // QEMU wants it to be there
			return nil, fmt.Errorf("start machine %s: %w", o.Name, err)
		}
	}
	said, err := os.Create(m.Path("qemu.log"))
	if err != nil {
		return nil, err
	}
	defer said.Close()
	if o.TPM {
		if err := m.startTPM(); err != nil {
			return nil, fmt.Errorf("start machine %s: %w", o.Name, err)
		}
	}
	m.process = exec.Command("qemu-system-x86_64", m.arguments()...)
	m.process.Stdout, m.process.Stderr = said, said
	if err := m.launch(); err != nil {
		return nil, fmt.Errorf("start machine %s: %w", o.Name, err)
	}
	if err := m.connect(); err != nil {
		m.Kill()
		text, _ := os.ReadFile(m.Path("qemu.log"))
		return nil, fmt.Errorf("start machine %s: %w: %s", o.Name, err, text)
	}
	return m, nil
}

// launch QEMU so that it never outlives this process, however that ends, and holds
// none of its files: a lock would stay taken.
func (m *Machine) launch() error {
	if err := unix.CloseRange(3, math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC); err != nil {
		return err
	}
	m.process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	started := make(chan error)
	go func() {
		// The signal comes when the thread ends that started QEMU: it stays until then.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := m.process.Start()
		started <- err
		if err == nil {
			_ = m.process.Wait() // killed, mostly
			close(m.gone)
		}
	}()
	return <-started
}

// Path returns the path of a file in the machine's folder.
func (o Options) Path(name string) string { return filepath.Join(o.Dir, name) }

// Prepare makes the disk out of the image, and the firmware's flash, where there is none
// yet.
func (o Options) Prepare() error {
	if err := os.MkdirAll(o.Dir, 0o755); err != nil {
		return err
	}
	if _, err := os.Stat(o.Path("disk.img")); err == nil {
		return nil
	}
	for to, from := range map[string]string{"disk.img": o.Image, "vars.fd": firmwareVars} {
		if out, err := exec.Command("cp", "--sparse=always", from, o.Path(to)).CombinedOutput(); err != nil {
			return fmt.Errorf("copy %s: %w: %s", from, err, out)
		}
	}
	return os.Truncate(o.Path("disk.img"), o.DiskSize)
}

// drive of QEMU on a file of the machine, whose writes are recorded where that is wanted.
func (o Options) drive(file string) string {
	if !o.Record {
		// What the machine has written outlives QEMU, not this computer: no need to wait for its disk.
		return "format=raw,cache=unsafe,file=" + o.Path(file)
	}
	return "driver=blklogwrites,cache=writeback,file.driver=file,file.filename=" + o.Path(file) + ",log.driver=file,log.filename=" + o.Path(logOf(file))
}

// logOf the writes to a file.
func logOf(file string) string { return strings.TrimSuffix(file, filepath.Ext(file)) + ".log" }

func (m *Machine) arguments() []string {
	a := []string{"-name", m.Name, "-M", "q35,smm=off", "-cpu", "max,+svm,+npt",
		"-smp", fmt.Sprint(max(1, m.CPUs)), "-m", fmt.Sprint(m.MemoryMiB), "-nodefaults", "-display", "none",
		"-drive", "if=virtio," + m.drive("disk.img"),
		"-device", "i6300esb", "-action", "watchdog=reset", "-device", "virtio-rng-pci",
		"-chardev", "socket,id=s,server=on,wait=off,path=" + m.Path("serial"), "-serial", "chardev:s",
		"-qmp", "unix:" + m.Path("qmp") + ",server=on,wait=off"}
	if m.Direct != "" {
		a = append(a, "-kernel", m.Path("vmlinuz"), "-initrd", m.Path("initrd"), "-append", m.cmdline+" "+m.KernelOptions)
	} else {
		a = append(a, "-drive", "if=pflash,format=raw,readonly=on,file="+firmwareCode, "-drive", "if=pflash,"+m.drive("vars.fd"))
	}
	if m.Steady {
		a = append(a, "-accel", "tcg,thread=single", "-icount", "shift=2") // 4 ns for each instruction
	} else {
		a = append(a, "-accel", "tcg,thread=multi")
	}
	if m.TPM {
		a = append(a, "-chardev", "socket,id=tpm,path="+m.Path(tpmSocket), "-tpmdev", "emulator,id=tpm0,chardev=tpm", "-device", "tpm-tis,tpmdev=tpm0")
	}
	if m.Drive != "" {
		a = append(a, "-drive", "if=virtio,format=raw,readonly=on,file="+m.Drive)
	}
	if m.KernelOptions != "" && m.Direct == "" {
		a = append(a, "-smbios", "type=11,value=io.systemd.stub.kernel-cmdline-extra="+m.KernelOptions)
	}
	for i, lan := range m.LANs {
		id := fmt.Sprintf("n%d", i)
		a = append(a, "-netdev", lan.Port(id, m.Name),
			"-device", fmt.Sprintf("virtio-net-pci,romfile=,netdev=%s,mac=%s%x", id, m.MAC[:len(m.MAC)-1], i+1))
	}
	return a
}

// connect to the serial port, and keep what comes.
func (m *Machine) connect() (err error) {
	for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if m.serial, err = net.Dial("unix", m.Path("serial")); err == nil {
			break
		}
	}
	if err != nil {
		return err
	}
	if m.log, err = os.OpenFile(m.Path("serial.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644); err != nil {
		return err
	}
	go func() {
		_, _ = io.Copy(m, m.serial) // until the machine is gone
		m.log.Close()
	}()
	return nil
}

// Write takes what the serial port says.
func (m *Machine) Write(b []byte) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.heard.Write(b)
	return m.log.Write(b)
}

// Expect waits until the serial port has said text, and returns what came before.
func (m *Machine) Expect(text string, wait time.Duration) (string, error) {
	for end := time.Now().Add(wait); ; time.Sleep(20 * time.Millisecond) {
		m.mu.Lock()
		before, _, found := bytes.Cut(m.heard.Bytes(), []byte(text))
		said := strings.ReplaceAll(string(before), "\r", "")
		if found {
			m.heard.Next(len(before) + len(text))
		}
		m.mu.Unlock()
		if found {
			return said, nil
		}
		if !m.Runs() || time.Now().After(end) {
			return said, fmt.Errorf("%s did not say %q within %v; it said: %s", m.Name, text, wait, said[max(0, len(said)-2000):])
		}
	}
}

// Type enters a line.
func (m *Machine) Type(line string) error {
	_, err := io.WriteString(m.serial, line+"\r")
	return err
}

// Runs tells whether the machine is on.
func (m *Machine) Runs() bool {
	select {
	case <-m.gone:
		return false
	default:
		return true
	}
}

// Command enters a line and returns what it printed, up to the next prompt.
func (m *Machine) Command(prompt, line string, wait time.Duration) (string, error) {
	if err := m.Type(line); err != nil {
		return "", err
	}
	if _, err := m.Expect(line, wait); err != nil { // the echo
		return "", err
	}
	return m.Expect(prompt, wait)
}

// Paste enters a command whose text follows, a line at a time.
func (m *Machine) Paste(prompt, command, text string, wait time.Duration) (string, error) {
	if err := m.Type(command); err != nil {
		return "", err
	}
	if _, err := m.Expect("drops it.", wait); err != nil {
		return "", err
	}
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\n")
		if err := m.Type(line); err != nil {
			return "", err
		}
		if _, err := m.Expect(line+"\r\n", wait); err != nil {
			return "", err
		}
	}
	if err := m.Type("."); err != nil {
		return "", err
	}
	return m.Expect(prompt, wait)
}

// Monitor of the machine, which tells of resets and of the watchdog. There is one at a
// time.
func (m *Machine) Monitor() (*qmp.Client, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	return qmp.Dial(ctx, m.Path("qmp"))
}

// Reset presses the reset button.
func (m *Machine) Reset() error {
	q, err := m.Monitor()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	err = q.Execute(ctx, "system_reset", nil, nil)
	return errors.Join(err, q.Close())
}

// Kill cuts the power.
func (m *Machine) Kill() {
	_ = m.process.Process.Kill() // gone already
	<-m.gone
}
