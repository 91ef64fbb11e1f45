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

	"bumpless/appliance/config"
	"bumpless/appliance/vm"
	"bumpless/migrate/qmp"
)

// cpuQueryTimeout is how long a temporary QEMU without a guest may take to start and list its CPU models. It allows for
// a busy host.
const cpuQueryTimeout = 20 * time.Second

// cpuSource is the cache key for CPU flags. Until the host reboots, a model's flags depend only on these fields.
type cpuSource struct {
	program
	version string
}

// learnCPUs returns the flags of the CPU models that guests are configured with or were started with. It queries
// QEMU only for models that are not cached. The cache stays valid until the QEMU program or version changes.
func (r *Runner) learnCPUs(ctx context.Context, version string, instances map[string]vm.Instance) (answer vm.CPUs) {
	r.cpusMu.Lock()
	defer r.cpusMu.Unlock()
	if source := (cpuSource{r.currentProgram(), version}); r.cpusOf != source {
		r.cpus, r.cpusOf = vm.CPUs{}, source
	}
	answer.Started = map[string]string{}
	wanted, accel := map[string]bool{}, r.cpusOf.accel
	for _, s := range r.AllSpecs() {
		wanted[s.CPU] = true
	}
	for guest, c := range instances {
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
		asked, err := r.queryCPUs(ctx, accel, unknown)
		if err != nil && ctx.Err() == nil { // retry, so that one bad QEMU start does not block a move
			asked, err = r.queryCPUs(ctx, accel, unknown)
		}
		if err != nil {
			answer.Problem = fmt.Sprintf("query QEMU (%s) for its CPU models: %s", r.binary(), err)
			return answer
		}
		maps.Copy(asked.Flags, r.cpus.Flags)
		r.cpus = asked // replace the maps, because callers may still be reading the old maps
	}
	answer.Flags, answer.Models = r.cpus.Flags, r.cpus.Models
	return answer
}

// queryCPUs starts a temporary QEMU without a machine, queries its CPU models, and kills it.
func (r *Runner) queryCPUs(ctx context.Context, accel string, models []string) (c vm.CPUs, err error) {
	// Finish the query even if the caller's context is cancelled, because the result is cached for the next caller.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cpuQueryTimeout)
	defer cancel()
	if err := os.MkdirAll(r.RunDir, 0o700); err != nil {
		return c, err
	}
	dir, err := os.MkdirTemp(r.RunDir, "cpu")
	if err != nil {
		return c, err
	}
	defer os.RemoveAll(dir)
	// Pdeathsig kills QEMU when the starting thread exits. Lock the thread so that this happens only with the daemon.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var output bytes.Buffer
	// Use wait=on, because QEMU garbles about one in 150 connections that arrive while it sets up its monitor.
	cmd := exec.CommandContext(ctx, r.binary(), "-M", "none", "-accel", accel, "-nodefaults", "-no-user-config",
		"-display", "none",
		"-chardev", "socket,id=cpu,path="+filepath.Join(dir,
			vm.DaemonSocket)+",server=on,wait=on", "-mon", "chardev=cpu,mode=control")
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = &output, &output, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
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
		return c, fmt.Errorf("%w: %.300s", err, bytes.TrimSpace(output.Bytes()))
	}
	defer func() { cancel(); <-gone }()
	defer q.Close()
	return readCPUs(ctx, q, models)
}

func readCPUs(ctx context.Context, q *qmp.Client, models []string) (vm.CPUs, error) {
	c := vm.CPUs{Flags: map[string][]string{}, Models: map[string]int{}}
	host, err := expand(ctx, q, "max") // every flag that the accelerator supports on this host
	if err != nil {
		return c, err
	}
	// QEMU silently drops the flags of a model that the host does not support, so drop them here too.
	lacks := func(flag string) bool { return !slices.Contains(host, flag) }
	for _, model := range models {
		flags, err := expand(ctx, q, model)
		if refused := new(qmp.Error); errors.As(err, &refused) {
			continue // unknown model; callers notice that it is missing from Flags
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

// expand returns the sorted flags of a CPU model. It omits flags that end in -no (its-no, mds-no). Those only declare
// that the CPU lacks a vulnerability, they change with microcode and kernel updates, and losing one crashes nothing.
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

// parseModel splits the argument of -cpu into the model name and its flags. The syntax is NAME followed by
// comma-separated +FLAG, -FLAG, FLAG, FLAG=on or FLAG=off. Other options are ignored.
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

// hyperV enables the Hyper-V enlightenments that every current KVM supports. With them, Windows does not poll its
// timers and does not mistake a descheduled vCPU for a hang (QEMU, docs/system/i386/hyperv.rst).
const hyperV = ",hv-relaxed=on,hv-vapic=on,hv-spinlocks=0x1fff,hv-vpindex=on,hv-runtime=on,hv-synic=on,hv-time=on" +
	",hv-stimer=on,hv-frequencies=on"

// cpuArgument returns the argument of -cpu: the guest's CPU model, plus the Hyper-V flags for Windows under KVM.
func cpuArgument(s vm.Spec) string {
	if s.OS == config.Windows && s.Accel == "kvm" {
		return s.CPU + hyperV
	}
	return s.CPU
}

// cpuModel returns the configured CPU model from a result of cpuArgument.
func cpuModel(argument string) string { return strings.TrimSuffix(argument, hyperV) }
