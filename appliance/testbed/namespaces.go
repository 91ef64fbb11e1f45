package testbed

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"

	"bumpless/iec61850/ether"
)

// The test bed re-executes its own binary. This environment variable selects the role of the new process.
const (
	roleVariable = "BUMPLESS_TESTBED_ROLE"
	roleFabric   = "fabric"
	roleProbe    = "probe"
	roleHost     = "host"
)

const fabricFlags = syscall.CLONE_NEWNET | syscall.CLONE_NEWNS | syscall.CLONE_NEWPID |
	syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC

// Enter moves the program into the namespaces of a test bed. It re-executes the program in new namespaces and exits
// with that process's status; only in the new process does Enter return. Call it first in main or TestMain,
// because the simulated hosts also start from there.
//
// Enter uses a user namespace if the kernel allows it. Otherwise it needs root.
func Enter() {
	switch role := os.Getenv(roleVariable); role {
	case roleHost:
		superviseHost()
		os.Exit(0)
	case roleProbe, roleFabric:
		os.Unsetenv(roleVariable)
		err := initNamespaces("")
		if role == roleProbe {
			os.Exit(map[bool]int{true: 0, false: 1}[err == nil])
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, "test bed:", err)
			os.Exit(1)
		}
		return
	}
	status, err := enter()
	if err != nil {
		fmt.Fprintln(os.Stderr, "test bed:", err)
		status = 1
	}
	os.Exit(status)
}

// privileged is set by EnterAsRoot.
var privileged bool

// EnterAsRoot is like Enter, but the program keeps root's privileges, so that it can mount block devices. Each
// simulated host gets a user namespace instead.
func EnterAsRoot() {
	if os.Getuid() != 0 {
		fmt.Fprintln(os.Stderr, "test bed: this program mounts loop devices; run it as root")
		os.Exit(1)
	}
	privileged = true
	Enter()
}

func enter() (int, error) {
	// Daemons lock their memory. Raise the limit here, because a user namespace does not allow that.
	all := unix.Rlimit{Cur: unix.RLIM_INFINITY, Max: unix.RLIM_INFINITY}
	_ = unix.Setrlimit(unix.RLIMIT_MEMLOCK, &all) // needs root; a daemon logs it if locking fails
	if !privileged && reexec(roleProbe, true).Run() == nil {
		return runWithSignals(reexec(roleFabric, true))
	}
	if os.Getuid() != 0 {
		return 1, errors.New("this kernel does not allow user namespaces (check sysctl " +
			"kernel.unprivileged_userns_clone and kernel.apparmor_restrict_unprivileged_userns): run as root")
	}
	return runWithSignals(reexec(roleFabric, false))
}

// reexec returns a command that runs this program in new namespaces, in the given role.
func reexec(role string, userNamespace bool) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Args[0] = os.Args[0]
	cmd.Env = append(os.Environ(), roleVariable+"="+role)
	if role == roleFabric {
		cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
		cmd.ExtraFiles = outside
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: fabricFlags, Pdeathsig: syscall.SIGKILL}
	if userNamespace {
		addUserNamespace(cmd.SysProcAttr)
	}
	return cmd
}

// addUserNamespace makes a process the root of a new user namespace.
func addUserNamespace(a *syscall.SysProcAttr) {
	a.Cloneflags |= syscall.CLONE_NEWUSER
	a.UidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getuid(), Size: mappedIDs("uid")}}
	a.GidMappingsEnableSetgroups = os.Getuid() == 0 // libvirt sets its groups
	a.GidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getgid(), Size: mappedIDs("gid")}}
}

// mappedIDs returns how many IDs of the given kind ("uid" or "gid") to map into the test bed's user namespace.
// Root maps all of them, so that each guest's QEMU can run as its own user, as on a real host. Other users map one.
func mappedIDs(kind string) int {
	var inside, outside, count int
	b, err := os.ReadFile("/proc/self/" + kind + "_map")
	if err == nil {
		_, err = fmt.Sscan(string(b), &inside, &outside, &count)
	}
	if err != nil || os.Getuid() != 0 || os.Getgid() != 0 || inside != 0 {
		return 1
	}
	return count
}

// runWithSignals runs cmd, forwards signals to it and returns its exit status. The command is PID 1 of its
// namespace, so all its descendants are killed when it exits.
func runWithSignals(cmd *exec.Cmd) (int, error) {
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	if err := cmd.Start(); err != nil {
		return 1, fmt.Errorf("enter namespaces: %w", err)
	}
	go func() {
		for s := range signals {
			_ = cmd.Process.Signal(s) // the process may already have exited
		}
	}()
	err := cmd.Wait()
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		return exit.ExitCode(), nil
	}
	return 0, err
}

// initNamespaces makes mounts private, mounts /proc, sets the host name and brings up the loopback interface.
func initNamespaces(hostname string) error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make mounts private: %w", err)
	}
	if err := unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		return fmt.Errorf("mount /proc: %w", err)
	}
	if hostname != "" {
		if err := unix.Sethostname([]byte(hostname)); err != nil {
			return fmt.Errorf("set the host name: %w", err)
		}
	}
	return ether.Up("lo")
}
