package xen

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Options configures an emulated Xen host.
type Options struct {
	Name string
	Log  string // file for the console output of Xen and dom0
	// MemoryMiB is the host's total memory, of which dom0 gets 600 MiB. The default is 1280.
	MemoryMiB int
	// Devices holds additional arguments for the host's QEMU.
	Devices []string
}

// Host is an emulated server that runs Xen.
type Host struct {
	Name string
	// Address is where this machine reaches the host's command server.
	Address string
	process *exec.Cmd
	gone    chan struct{}
}

// Command lines of Xen and of dom0's kernel. They disable mitigations and checks of the emulated CPU's features.
const (
	hypervisorOptions = "console=com1 com1=115200,8n1 noreboot dom0_mem=600M,max:600M dom0_max_vcpus=1 " +
		"spec-ctrl=no xpti=0 smep=0 smap=0 watchdog=0"
	kernelOptions = "console=hvc0 mitigations=off nokaslr panic=1 audit=0"
)

// cpuModel has nested paging for PVH guests, and the instructions with which a server encrypts and hashes pages.
const cpuModel = "qemu64,+svm,+npt,+aes,+pclmulqdq,+ssse3,+sse4.1,+sse4.2,+popcnt"

// Start boots a host and waits until xl works there, which takes 20 to 40 s.
func Start(ctx context.Context, p Parts, o Options) (*Host, error) {
	port, err := freePort()
	if err != nil {
		return nil, err
	}
	if o.MemoryMiB == 0 {
		o.MemoryMiB = 1280
	}
	h := &Host{Name: o.Name, Address: fmt.Sprintf("127.0.0.1:%d", port), gone: make(chan struct{})}
	libraries := filepath.Join(p.root, "lib/x86_64-linux-gnu")
	more := filepath.Join(p.root, "usr/lib/x86_64-linux-gnu")
	// Run QEMU with its own libraries and loader, because this machine may have a different Debian release.
	args := []string{"--library-path", libraries + ":" + more, filepath.Join(p.root, "usr/bin/qemu-system-x86_64"),
		"-L", filepath.Join(p.root, "usr/share/qemu"), "-L", filepath.Join(p.root, "usr/share/seabios"),
		"-name", o.Name, "-accel", "tcg,thread=multi", "-cpu", cpuModel,
		"-m", strconv.Itoa(o.MemoryMiB), "-smp", "1", "-display", "none", "-nodefaults", "-serial", "file:" + o.Log,
		"-kernel", p.hypervisor, "-append", hypervisorOptions,
		"-initrd", fmt.Sprintf("%s %s host=%s,%s", p.kernel, kernelOptions, o.Name, p.initramfs),
		"-netdev", fmt.Sprintf("user,id=commands,hostfwd=tcp:%s-:9000", h.Address),
		"-device", "virtio-net-pci,netdev=commands,romfile="}
	h.process = exec.Command(filepath.Join(libraries, "ld-linux-x86-64.so.2"), append(args, o.Devices...)...)
	h.process.Env = append(os.Environ(), "QEMU_MODULE_DIR="+filepath.Join(more, "qemu"))
	var output bytes.Buffer
	h.process.Stdout, h.process.Stderr = &output, &output
	if err := h.launch(); err != nil {
		return nil, fmt.Errorf("start host %s: %w", o.Name, err)
	}
	if err := h.await(ctx); err != nil {
		h.Kill()
		return nil, fmt.Errorf("start host %s: %w; its log is %s; QEMU's output: %s",
			o.Name, err, o.Log, output.String())
	}
	return h, nil
}

func freePort() (int, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	return l.Addr().(*net.TCPAddr).Port, l.Close()
}

// launch starts QEMU so that it is killed when this process exits.
func (h *Host) launch() error {
	h.process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	started := make(chan error)
	go func() {
		// Pdeathsig fires when the thread that started QEMU exits, so keep this thread until QEMU has exited.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := h.process.Start()
		started <- err
		if err == nil {
			_ = h.process.Wait() // usually reports that QEMU was killed
			close(h.gone)
		}
	}()
	return <-started
}

// await polls until `xl list` succeeds on the host.
func (h *Host) await(ctx context.Context) error {
	for {
		ask, cancel := context.WithTimeout(ctx, 10*time.Second)
		_, err := h.Run(ask, "xl list")
		cancel()
		if err == nil {
			return nil
		}
		select {
		case <-h.gone:
			return errors.New("the host's QEMU exited")
		case <-ctx.Done():
			return fmt.Errorf("xl does not answer: %w: %w", ctx.Err(), err)
		case <-time.After(500 * time.Millisecond):
		}
	}
}

// statusPrefix separates a command's output from its exit status.
const statusPrefix = "\nexit status "

// Run runs a shell command in dom0 and returns its combined standard output and standard error.
func (h *Host) Run(ctx context.Context, command string) (string, error) {
	prefix := strings.ReplaceAll(statusPrefix, "\n", `\n`)
	c, err := h.Open(ctx, "{ "+command+"\n} 2>&1 </dev/null; printf '"+prefix+"%d' $?")
	if err != nil {
		return "", err
	}
	defer c.Close()
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Now()) })
	defer stop()
	all, err := io.ReadAll(c)
	if err != nil {
		return string(all), fmt.Errorf("host %s: %s: %w", h.Name, command, errors.Join(ctx.Err(), err))
	}
	at := bytes.LastIndex(all, []byte(statusPrefix))
	if at < 0 {
		return string(all), fmt.Errorf("host %s: %s: the connection was lost", h.Name, command)
	}
	out, status := string(all[:at]), string(all[at+len(statusPrefix):])
	if status != "0" {
		return out, fmt.Errorf("host %s: %s: exit status %s: %s", h.Name, command, status, strings.TrimSpace(out))
	}
	return out, nil
}

// Open runs a shell command in dom0 whose standard input and output are the connection.
func (h *Host) Open(ctx context.Context, command string) (Conn, error) {
	if strings.Contains(command, "\n") {
		command = "eval " + quote(command)
	}
	var d net.Dialer
	c, err := d.DialContext(ctx, "tcp", h.Address)
	if err != nil {
		return nil, err
	}
	if _, err := io.WriteString(c, command+"\n"); err != nil {
		c.Close()
		return nil, err
	}
	return c.(Conn), nil
}

// Conn is a command's input and output. CloseWrite ends the input.
type Conn interface {
	net.Conn
	CloseWrite() error
}

// quote returns a multi-line text as a quoted bash string that fits on one line.
func quote(text string) string {
	return "$'" + strings.NewReplacer(`\`, `\\`, "'", `\'`, "\n", `\n`).Replace(text) + "'"
}

// Put writes a file in dom0, creating its folder if needed.
func (h *Host) Put(ctx context.Context, path string, data []byte) error {
	c, err := h.Open(ctx, fmt.Sprintf("mkdir -p %s && cat >%s && echo done", filepath.Dir(path), path))
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err := c.Write(data); err != nil {
		return err
	}
	if err := c.CloseWrite(); err != nil {
		return err
	}
	if answer, err := io.ReadAll(c); err != nil || string(answer) != "done\n" {
		return fmt.Errorf("host %s: write %s: %w", h.Name, path, errors.Join(err, errors.New("not done")))
	}
	return nil
}

// Kill cuts the power.
func (h *Host) Kill() {
	_ = h.process.Process.Kill() // QEMU may already have exited
	<-h.gone
}

// On reports whether the host has power.
func (h *Host) On() bool {
	select {
	case <-h.gone:
		return false
	default:
		return true
	}
}
