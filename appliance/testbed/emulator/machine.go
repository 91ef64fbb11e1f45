// Package emulator boots the appliance's disk image in QEMU, with UEFI firmware, a watchdog and a serial port.
// Tests type commands at the serial port as an operator would.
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

// Paths of the UEFI firmware for QEMU, from Debian's package ovmf.
const (
	firmwareCode = "/usr/share/OVMF/OVMF_CODE_4M.fd"
	firmwareVars = "/usr/share/OVMF/OVMF_VARS_4M.fd"
)

// Prompt is the console prompt of a host that is not set up yet.
const Prompt = "setup> "

// Options configures an emulated machine.
type Options struct {
	Name      string
	Dir       string // directory for the disk, the firmware variables and the serial log
	Image     string // disk image that a new disk is copied from
	DiskSize  int64  // in bytes; larger than the image, like a real disk
	MemoryMiB int
	CPUs      int
	// LANs that the machine is on, one for each network port.
	LANs []*LAN
	// Taps are existing tap devices, one for each further network port.
	Taps []string
	// MAC is the base address of the ports. Its last digit is replaced by the port number, starting at 1.
	MAC string
	// Drive is the path of an additional read-only disk, or "" for none.
	Drive string
	// Steady derives the emulated machine's clocks from the number of instructions it has executed. The machine then
	// notices no delay when the real computer is busy, so its watchdog does not fire spuriously. The clocks of
	// different machines drift apart.
	Steady bool
	// Clock is the time that the machine sees. Machines with the same Clock agree on the time.
	Clock Clock
	// KVM prepares the emulator for guests that the machine runs under KVM.
	KVM bool
	// NVMe gives the machine a second, empty NVMe disk, whose health SetNVMeWarnings changes.
	NVMe bool
	// TPM gives the machine a TPM 2.0. Its state is in the folder "tpm" in Dir; without that folder the TPM is blank.
	TPM bool
	// Record logs each write to the disk in disk.log and each write to the firmware flash in vars.log (QEMU's
	// blklogwrites). The disk then has a write cache, whose contents a power cut loses.
	Record bool
	// KernelOptions are appended to the signed kernel command line through SMBIOS strings. This works only while
	// Secure Boot is off.
	KernelOptions string
	// Direct is the path of a unified kernel image that QEMU boots without firmware; "" boots as on hardware.
	// Direct boot halves the start time, but supports neither versions nor updates. If Direct equals Dir, QEMU boots
	// the files vmlinuz, initrd and cmdline in that directory.
	Direct string
}

// Machine is a running appliance.
type Machine struct {
	Options
	process *exec.Cmd
	cmdline string // kernel command line for a direct boot
	gone    chan struct{}
	serial  net.Conn

	mu      sync.Mutex
	pending bytes.Buffer // serial output that Expect has not consumed yet
	log     *os.File
}

// Start powers a machine on. The first start creates its disk from the image.
func Start(o Options) (*Machine, error) {
	m := &Machine{Options: o, gone: make(chan struct{})}
	_ = os.Remove(m.Path("serial")) // left over from an earlier run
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
		if err := os.WriteFile(m.Path(logOf(file)), nil, 0o644); err != nil { // QEMU requires the file to exist
			return nil, fmt.Errorf("start machine %s: %w", o.Name, err)
		}
	}
	output, err := os.Create(m.Path("qemu.log"))
	if err != nil {
		return nil, err
	}
	defer output.Close()
	if o.TPM {
		if err := m.startTPM(); err != nil {
			return nil, fmt.Errorf("start machine %s: %w", o.Name, err)
		}
	}
	environment, err := o.environment()
	if err != nil {
		return nil, fmt.Errorf("start machine %s: %w", o.Name, err)
	}
	m.process = exec.Command("qemu-system-x86_64", m.arguments()...)
	m.process.Env = environment
	m.process.Stdout, m.process.Stderr = output, output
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

// launch starts QEMU so that it is killed when this process exits. QEMU inherits no open files, because it would
// keep their locks held.
func (m *Machine) launch() error {
	if err := unix.CloseRange(3, math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC); err != nil {
		return err
	}
	m.process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	started := make(chan error)
	go func() {
		// Pdeathsig fires when the thread that started QEMU exits, so keep this thread until QEMU has exited.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := m.process.Start()
		started <- err
		if err == nil {
			_ = m.process.Wait() // usually reports that QEMU was killed
			close(m.gone)
		}
	}()
	return <-started
}

// Path returns the path of a file in the machine's folder.
func (o Options) Path(name string) string { return filepath.Join(o.Dir, name) }

// Prepare creates the machine's disk from the image, and its firmware flash, unless the disk already exists.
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

// LoseFirmwareVariables resets the firmware flash of a machine that is off, as the replacement of its main board would.
func (o Options) LoseFirmwareVariables() error {
	b, err := os.ReadFile(firmwareVars)
	if err != nil {
		return err
	}
	return os.WriteFile(o.Path("vars.fd"), b, 0o644)
}

// drive returns QEMU's -drive options for a file of the machine. With Record set, they log all writes.
func (o Options) drive(file string) string {
	if !o.Record {
		// The data must survive QEMU but not a crash of this computer, so skip flushes.
		return "format=raw,cache=unsafe,file=" + o.Path(file)
	}
	return "driver=blklogwrites,cache=writeback,file.driver=file,file.filename=" + o.Path(file) +
		",log.driver=file,log.filename=" + o.Path(logOf(file))
}

// logOf returns the name of the write log for a disk or flash file.
func logOf(file string) string { return strings.TrimSuffix(file, filepath.Ext(file)) + ".log" }

func (m *Machine) arguments() []string {
	a := []string{"-name", m.Name, "-M", "q35,smm=off", "-cpu", "max,+svm,+npt",
		"-smp", fmt.Sprint(max(1, m.CPUs)), "-m", fmt.Sprint(m.MemoryMiB), "-nodefaults", "-display", "none",
		"-drive", "if=virtio," + m.drive("disk.img"),
		"-device", "i6300esb", "-action", "watchdog=reset", "-device", "virtio-rng-pci",
		"-chardev", "socket,id=s,server=on,wait=off,path=" + m.Path("serial"), "-serial", "chardev:s",
		"-qmp", "unix:" + m.Path("qmp") + ",server=on,wait=off"}
	if m.Direct != "" {
		a = append(a, "-kernel", m.Path("vmlinuz"), "-initrd", m.Path("initrd"),
			"-append", m.cmdline+" "+m.KernelOptions)
	} else {
		a = append(a, "-drive", "if=pflash,format=raw,readonly=on,file="+firmwareCode,
			"-drive", "if=pflash,"+m.drive("vars.fd"))
	}
	if m.Steady {
		a = append(a, "-accel", "tcg,thread=single", "-icount", "shift=2") // 4 ns for each instruction
	} else {
		a = append(a, "-accel", "tcg,thread=multi")
	}
	if m.TPM {
		a = append(a, "-chardev", "socket,id=tpm,path="+m.Path(tpmSocket),
			"-tpmdev", "emulator,id=tpm0,chardev=tpm", "-device", "tpm-tis,tpmdev=tpm0")
	}
	if m.NVMe {
		a = append(a, "-blockdev", "driver=null-co,node-name=empty,size=1048576,read-zeroes=on",
			"-device", "nvme,id=nvme,serial=1,drive=empty")
	}
	if m.Drive != "" {
		a = append(a, "-drive", "if=virtio,format=raw,readonly=on,file="+m.Drive)
	}
	if m.KernelOptions != "" && m.Direct == "" {
		a = append(a, "-smbios", "type=11,value=io.systemd.stub.kernel-cmdline-extra="+m.KernelOptions)
	}
	var netdevs []string
	for _, lan := range m.LANs {
		netdevs = append(netdevs, lan.Port(fmt.Sprintf("n%d", len(netdevs)), m.Name))
	}
	for _, tap := range m.Taps {
		netdevs = append(netdevs, fmt.Sprintf("tap,id=n%d,ifname=%s,script=no,downscript=no", len(netdevs), tap))
	}
	for i, netdev := range netdevs {
		a = append(a, "-netdev", netdev,
			"-device", fmt.Sprintf("virtio-net-pci,romfile=,netdev=n%d,mac=%s", i, m.PortMAC(i)))
	}
	return a
}

// PortMAC returns the address of network port i, counting from 0.
func (o Options) PortMAC(i int) string { return fmt.Sprintf("%s%x", o.MAC[:len(o.MAC)-1], i+1) }

// connect connects to the serial port and starts recording its output.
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

// Write buffers output of the serial port for Expect and appends it to serial.log.
func (m *Machine) Write(b []byte) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.pending.Write(b)
	return m.log.Write(b)
}

// Expect waits until the serial port prints text, and returns the output before it.
func (m *Machine) Expect(text string, wait time.Duration) (string, error) {
	output, _, err := m.ExpectOneOf(wait, text)
	return output, err
}

// ExpectOneOf waits until the serial port prints one of the texts. It returns the first such text, and the output
// before it.
func (m *Machine) ExpectOneOf(wait time.Duration, texts ...string) (output, seen string, err error) {
	for end := time.Now().Add(wait); ; time.Sleep(20 * time.Millisecond) {
		m.mu.Lock()
		before, found := m.pending.Bytes(), false
		for _, text := range texts {
			if i := bytes.Index(before, []byte(text)); i >= 0 {
				before, seen, found = before[:i], text, true
			}
		}
		output = strings.ReplaceAll(string(before), "\r", "")
		if found {
			m.pending.Next(len(before) + len(seen))
		}
		m.mu.Unlock()
		if found {
			return output, seen, nil
		}
		if !m.Runs() || time.Now().After(end) {
			return output, "", fmt.Errorf("%s did not print %q within %v; its output: %s",
				m.Name, texts, wait, output[max(0, len(output)-2000):])
		}
	}
}

// Type sends a line to the serial port.
func (m *Machine) Type(line string) error {
	_, err := io.WriteString(m.serial, line+"\r")
	return err
}

// Runs reports whether the machine is powered on.
func (m *Machine) Runs() bool {
	select {
	case <-m.gone:
		return false
	default:
		return true
	}
}

// Command types a line and returns the machine's output up to the next prompt.
func (m *Machine) Command(prompt, line string, wait time.Duration) (string, error) {
	if err := m.Type(line); err != nil {
		return "", err
	}
	if _, err := m.Expect(line, wait); err != nil { // the echo
		return "", err
	}
	return m.Expect(prompt, wait)
}

// Paste types a command that reads multi-line input, then sends text line by line. It returns the command's output.
func (m *Machine) Paste(prompt, command, text string, wait time.Duration) (string, error) {
	if err := m.Type(command); err != nil {
		return "", err
	}
	if _, err := m.Expect("Ctrl-C cancels.", wait); err != nil {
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

// Monitor connects to the machine's QMP monitor, which reports resets and watchdog events.
// Only one client can be connected at a time.
func (m *Machine) Monitor() (*qmp.Client, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	return qmp.Dial(ctx, m.Path("qmp"))
}

// SetNVMeWarnings sets the field Critical Warning in the SMART log of the machine's NVMe disk.
func (m *Machine) SetNVMeWarnings(bits byte) error {
	q, err := m.Monitor()
	if err != nil {
		return err
	}
	defer q.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	set := map[string]any{"path": "nvme", "property": "smart_critical_warning", "value": bits}
	return q.Execute(ctx, "qom-set", set, nil)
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
	_ = m.process.Process.Kill() // QEMU may already have exited
	<-m.gone
}
