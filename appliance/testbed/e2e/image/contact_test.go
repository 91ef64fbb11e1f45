package image

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/daemon/monitor/frontends"
	"bumpless/appliance/frontend/contact"
	"bumpless/appliance/host/child"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/testbed/guests/serverinit"
	"bumpless/appliance/testbed/repo"
	"bumpless/image/build"
	"bumpless/image/drivers"
)

// The test boots the image's kernel with this test program as init. The outputs are the DTR line of an emulated 16550
// UART, which is read from the UART's register, and a line of the kernel's gpio-sim. The front end and its supervision
// are real. The rest of the daemon is replaced by a source of views.
func TestE2ETheAlarmContactDropsAfterEveryFault(t *testing.T) {
	t.Parallel()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	files := []build.File{fileAt(t, "init", self), fileAt(t, "go.mod", repo.Path("go.mod"))} // package repo needs it
	if exec.Command("ldd", self).Run() == nil {
		files = append(files, withLibraries(t, self)[1:]...)
	}
	kernel, initrd := imageKernel(t), filepath.Join(t.TempDir(), "initrd")
	packed, err := build.Initramfs(kernel, []string{"gpio_sim"}, files...)
	if err := errors.Join(err, os.WriteFile(initrd, packed, 0o600)); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	// With -icount, the machine notices no delay when the real computer is busy.
	machine := exec.CommandContext(ctx, "qemu-system-x86_64", "-M", "q35", "-accel", "tcg", "-cpu", "max", "-m", "768",
		"-icount", "shift=1,sleep=off", "-nodefaults", "-display", "none", "-no-reboot",
		"-kernel", filepath.Join(kernel, "vmlinuz"), "-initrd", initrd,
		"-append", "console=ttyS0 quiet mitigations=off panic=1", "-serial", "stdio", "-serial", "null")
	var out strings.Builder
	machine.Stdout, machine.Stderr = io.MultiWriter(&out, t.Output()), t.Output()
	if err := machine.Run(); err != nil || !strings.Contains(out.String(), contactPassed) {
		t.Fatalf("the emulated machine has not passed: %v", err)
	}
}

const contactPassed = "the contact has passed all checks"

// init runs the programs of the emulated machine.
func init() {
	child.Main(contact.Program)
	if len(os.Args) == 3 && os.Args[1] == "contact-daemon" {
		runContactDaemon(contactOutputs[os.Args[2]].Contact)
	}
	if os.Getpid() == 1 && os.Args[0] == "/init" {
		if err := checkContacts(); err != nil {
			fmt.Println("FAILED:", err)
		} else {
			fmt.Println(contactPassed)
		}
		time.Sleep(time.Second)                                // let the serial port drain
		_ = syscall.Reboot(syscall.LINUX_REBOOT_CMD_POWER_OFF) // otherwise the test times out
	}
}

// contactOutput is an output, and a function that reads its level without the front end's device.
type contactOutput struct {
	config.Contact
	high func() bool
}

var contactOutputs = map[string]contactOutput{
	"steady DTR":   {config.Contact{Device: "/dev/ttyS1"}, dtrIsHigh},
	"toggling DTR": {config.Contact{Device: "/dev/ttyS1", Toggle: true}, dtrIsHigh},
	"GPIO":         {config.Contact{Device: "/dev/gpiochip0", Line: 3, Toggle: true}, gpioIsHigh},
}

func dtrIsHigh() bool {
	const modemControl = 0x2f8 + 4 // the register of the second UART
	register := make([]byte, 1)
	f, err := os.Open("/dev/port")
	if err == nil {
		defer f.Close()
		_, err = f.ReadAt(register, modemControl)
	}
	if err != nil {
		panic(err)
	}
	return register[0]&1 != 0
}

func gpioIsHigh() bool {
	value, err := os.ReadFile("/sys/devices/platform/gpio-sim.0/gpiochip0/sim_gpio3/value")
	if err != nil {
		panic(err)
	}
	return value[0] == '1'
}

// held watches the output for a second, and reports whether a relay would be energised.
func (o contactOutput) held() bool {
	seen := map[bool]bool{}
	for range 20 {
		seen[o.high()] = true
		time.Sleep(50 * time.Millisecond)
	}
	return seen[true] && (seen[false] || !o.Toggle)
}

func (o contactOutput) await(held bool, limit time.Duration) error {
	for end := time.Now().Add(limit); time.Now().Before(end); {
		if o.held() == held {
			return nil
		}
	}
	return fmt.Errorf("after %v, the contact is held: %v", limit, !held)
}

// runContactDaemon runs the front end with healthy views. While the file /urgent exists they show an urgent alarm, and
// while /hung exists there are none.
func runContactDaemon(c config.Contact) {
	log := slog.Default()
	mux := api.NewMux(slog.New(slog.DiscardHandler))
	api.Handle(mux, api.WatchView, func(ctx context.Context, _ api.Caller, _ api.Nothing, send func(api.View)) error {
		for clock.Tick(ctx, api.ViewInterval) {
			view := api.View{UptimeMs: clock.Now().Milliseconds()}
			if _, err := os.Stat("/urgent"); err == nil {
				view.Alarms = []api.Alarm{api.NewAlarm(api.AlarmNoLease, api.Subject{}, "")}
			}
			if _, err := os.Stat("/hung"); err != nil {
				send(view)
			}
		}
		return nil
	})
	site := config.Site{Hosts: []config.Host{{Name: "a", Contact: c}}}
	deps := frontends.Deps{Log: log, Config: config.NewLive(site), Self: "a", Alarms: alarm.NewRegistry("a", log)}
	for _, spec := range frontends.Specs(deps) {
		if spec.Name == contact.Name {
			panic((&frontends.Runner{Deps: deps, Spec: spec, Mux: mux}).Run(context.Background()))
		}
	}
}

func checkContacts() error {
	const chip = "/sys/kernel/config/gpio-sim/chip"
	err := errors.Join(serverinit.Mount(), drivers.Load(), os.Chmod("/", 0o755),
		syscall.Mount("configfs", "/sys/kernel/config", "configfs", 0, ""), os.MkdirAll(chip+"/bank", 0o755),
		os.WriteFile(chip+"/bank/num_lines", []byte("8"), 0), os.WriteFile(chip+"/live", []byte("1"), 0))
	if err != nil {
		return err
	}
	var failures error
	fail := func(err error) {
		fmt.Println("FAILED:", err)
		failures = errors.Join(failures, err)
	}
	for device, want := range map[string]string{"/dev/ttyS0": "console", "/dev/ttyS3": "input/output error"} {
		if _, err := contact.Open(config.Contact{Device: device}); !strings.Contains(fmt.Sprint(err), want) {
			fail(fmt.Errorf("Open(%s) = %v; want %q", device, err, want))
		}
	}
	for name, o := range contactOutputs {
		for _, fault := range contactFaults {
			if fault.name == "both hang" && !o.Toggle {
				continue // a documented limit
			}
			if err := o.check(name, fault); err != nil {
				fail(fmt.Errorf("%s, %s: %w", name, fault.name, err))
			}
		}
	}
	f, err := os.Open("/dev/ttyS1")
	if err != nil || dtrIsHigh() {
		return fmt.Errorf("opening the port again has raised DTR, or has failed: %v", err)
	}
	return errors.Join(failures, f.Close())
}

type contactFault struct {
	name             string
	file             string
	daemon, frontEnd syscall.Signal
	limit            time.Duration
	heals            bool // the contact is held again without help
}

var contactFaults = []contactFault{
	{name: "urgent alarm", file: "/urgent", limit: 3 * time.Second},
	{name: "the event loop hangs", file: "/hung", limit: 7 * time.Second},
	{name: "the daemon hangs", daemon: syscall.SIGSTOP, limit: 7 * time.Second},
	{name: "the daemon dies", daemon: syscall.SIGKILL, limit: 2 * time.Second},
	{name: "the front end hangs", frontEnd: syscall.SIGSTOP, limit: 5 * time.Second, heals: true},
	{name: "the front end dies", frontEnd: syscall.SIGKILL, limit: 2 * time.Second, heals: true},
	{
		name:   "the front end dies while the daemon hangs",
		daemon: syscall.SIGSTOP, frontEnd: syscall.SIGKILL, limit: 2 * time.Second,
	},
	{name: "both hang", daemon: syscall.SIGSTOP, frontEnd: syscall.SIGSTOP, limit: 2 * time.Second},
}

func (o contactOutput) check(name string, fault contactFault) error {
	daemon := exec.Command("/init", "contact-daemon", name)
	daemon.Stderr = os.Stderr
	if err := daemon.Start(); err != nil {
		return err
	}
	defer func() {
		_, _, _ = daemon.Process.Kill(), daemon.Wait(), os.Remove(fault.file) // each may be done already
		time.Sleep(time.Second)
	}()
	if err := o.await(true, time.Minute); err != nil {
		return err
	}
	var frontEnd int
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", daemon.Process.Pid)) // the pattern is valid
	for _, list := range lists {
		text, _ := os.ReadFile(list)              // a thread may have ended
		_, _ = fmt.Sscan(string(text), &frontEnd) // only one thread has a child
	}
	if frontEnd == 0 {
		return errors.New("the daemon has no child")
	}
	began := time.Now()
	err := errors.Join(syscall.Kill(daemon.Process.Pid, fault.daemon), syscall.Kill(frontEnd, fault.frontEnd))
	if fault.file != "" {
		err = errors.Join(err, os.WriteFile(fault.file, nil, 0o600))
	}
	if err := errors.Join(err, o.await(false, fault.limit)); err != nil {
		return err
	}
	fmt.Printf("%s, %s: dropped within %v\n", name, fault.name, time.Since(began).Round(time.Second))
	if fault.heals {
		return o.await(true, time.Minute)
	}
	if o.await(true, 8*time.Second) == nil {
		return errors.New("the contact is held again during the fault")
	}
	return nil
}
