package qemu

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"bumpless/appliance/vm"
	"bumpless/migrate/qmp"
)

// cpuWait is for a QEMU without a machine to start and to answer, on a busy host.
const cpuWait = 20 * time.Second

// cpuSource is everything that the CPU flags of a model depend on while the host is up.
type cpuSource struct {
	program
	version string
}

// learnCPUs asks QEMU for the flags of the CPU models that are not known yet: of those in
// the site file, and of those that copies were started with. They are the same as long as
// the host is up and QEMU is of that version.
func (r *Runner) learnCPUs(ctx context.Context, version string, copies map[string]vm.Instance) (answer vm.CPUs) {
	r.askingCPUs.Lock()
	defer r.askingCPUs.Unlock()
	if source := (cpuSource{r.currentProgram(), version}); r.cpusOf != source {
		r.cpus, r.cpusOf = vm.CPUs{}, source
	}
	answer.Started = map[string]string{}
	wanted, accel := map[string]bool{}, r.cpusOf.accel
	for _, s := range r.AllSpecs() {
		wanted[s.CPU] = true
	}
	for guest, c := range copies {
		answer.Started[guest] = c.CPU
		wanted[c.CPU] = true
	}
	var unknown []string
	for model := range wanted {
		if _, known := r.cpus.Flags[model]; !known {
			unknown = append(unknown, model)
		}
	}
	if len(unknown) > 0 {
		asked, err := r.askCPUs(ctx, accel, unknown)
		if err != nil && ctx.Err() == nil { // nobody's move is refused because one QEMU did not start well
			asked, err = r.askCPUs(ctx, accel, unknown)
		}
		if err != nil {
			answer.Problem = fmt.Sprintf("ask QEMU (%s) for its CPU models: %s", r.binary(), err)
			return answer
		}
		maps.Copy(asked.Flags, r.cpus.Flags)
		r.cpus = asked // a new map: the old one may still be read
	}
	answer.Flags, answer.Models = r.cpus.Flags, r.cpus.Models
	return answer
}

// askCPUs starts a QEMU without a machine, which answers and is killed.
func (r *Runner) askCPUs(ctx context.Context, accel string, models []string) (c vm.CPUs, err error) {
	// Who asked may give up: the answer serves the next one.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cpuWait)
	defer cancel()
	if err := os.MkdirAll(r.RunDir, 0o700); err != nil {
		return c, err
	}
	dir, err := os.MkdirTemp(r.RunDir, "cpu")
	if err != nil {
		return c, err
	}
	defer os.RemoveAll(dir)
	// The process dies with the thread that started it, and so with the daemon.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var said bytes.Buffer
	// wait=on: QEMU garbles about one in 150 connections that come while it sets its monitor up.
	cmd := exec.CommandContext(ctx, r.binary(), "-M", "none", "-accel", accel, "-nodefaults", "-no-user-config", "-display", "none",
		"-chardev", "socket,id=cpu,path="+filepath.Join(dir, vm.DaemonSocket)+",server=on,wait=on", "-mon", "chardev=cpu,mode=control")
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = &said, &said, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return c, err
	}
	gone := make(chan error, 1)
	go func() { gone <- cmd.Wait() }()
	q, err := dialStarted(ctx, dir, gone)
	if err != nil {
		cancel()
		if !errors.Is(err, errGone) {
			<-gone
		}
		return c, fmt.Errorf("%w: %.300s", err, bytes.TrimSpace(said.Bytes()))
	}
	defer func() { cancel(); <-gone }()
	defer q.Close()
	return readCPUs(ctx, q, models)
}

func readCPUs(ctx context.Context, q *qmp.Client, models []string) (vm.CPUs, error) {
	c := vm.CPUs{Flags: map[string][]string{}, Models: map[string]int{}}
	host, err := expand(ctx, q, "max") // all that the accelerator can do on this host
	if err != nil {
		return c, err
	}
	// Of what a model has, QEMU leaves out without an error what the host lacks.
	lacks := func(flag string) bool { return !slices.Contains(host, flag) }
	for _, model := range models {
		flags, err := expand(ctx, q, model)
		if refused := new(qmp.Error); errors.As(err, &refused) {
			continue // whoever needs the model finds that it is not known here
		}
		if err != nil {
			return c, err
		}
		c.Flags[model] = slices.DeleteFunc(flags, lacks)
	}
	var known []struct {
		Name  string    `json:"name"`
		Safe  bool      `json:"migration-safe"`
		Lacks *[]string `json:"unavailable-features"`
	}
	if err := q.Execute(ctx, "query-cpu-definitions", nil, &known); err != nil {
		return c, err
	}
	for _, m := range known {
		if !m.Safe || m.Lacks == nil || len(*m.Lacks) > 0 {
			continue
		}
		flags, err := expand(ctx, q, m.Name)
		if err != nil {
			return c, err
		}
		c.Models[m.Name] = len(flags)
	}
	return c, nil
}

// expand a CPU model into the names of the flags that it has, sorted. Those that end in
// -no are left out: they say that the CPU does not have some weakness (its-no, mds-no), come
// with updates of microcode and kernel, and no program crashes for want of one.
func expand(ctx context.Context, q *qmp.Client, model string) (flags []string, err error) {
	name, options := parseModel(model)
	var answer struct {
		Model struct {
			Props map[string]any `json:"props"`
		} `json:"model"`
	}
	arguments := map[string]any{"type": "full", "model": map[string]any{"name": name, "props": options}}
	if err := q.Execute(ctx, "query-cpu-model-expansion", arguments, &answer); err != nil {
		return nil, err
	}
	flags = []string{}
	for name, value := range answer.Model.Props {
		if value == true && !strings.HasSuffix(name, "-no") {
			flags = append(flags, name)
		}
	}
	slices.Sort(flags)
	return flags, nil
}

// parseModel takes -cpu's argument apart: NAME, and after commas +FLAG, -FLAG, FLAG, FLAG=on
// or FLAG=off. Options that are no flags are left out.
func parseModel(model string) (name string, options map[string]bool) {
	name, rest, _ := strings.Cut(model, ",")
	options = map[string]bool{}
	for _, o := range strings.Split(rest, ",") {
		flag, value, valued := strings.Cut(o, "=")
		on := value != "off"
		switch {
		case flag == "" || valued && value != "on" && value != "off":
			continue
		case flag[0] == '+' || flag[0] == '-':
			on, flag = flag[0] == '+', flag[1:]
		}
		options[strings.ReplaceAll(flag, "_", "-")] = on
	}
	return name, options
}

// hyperV makes KVM answer as Hyper-V does, as far as each KVM of today can, so that Windows neither
// polls its timers nor takes a vCPU that had to wait for a hang (QEMU, docs/system/i386/hyperv.rst).
const hyperV = ",hv-relaxed=on,hv-vapic=on,hv-spinlocks=0x1fff,hv-vpindex=on,hv-runtime=on,hv-synic=on,hv-time=on,hv-stimer=on,hv-frequencies=on"

// cpuArgument is the guest's CPU model, and what its system needs beside that.
func cpuArgument(s vm.Spec) string {
	if s.Windows && s.Accel == "kvm" {
		return s.CPU + hyperV
	}
	return s.CPU
}

// cpuModel undoes cpuArgument.
func cpuModel(argument string) string { return strings.TrimSuffix(argument, hyperV) }
