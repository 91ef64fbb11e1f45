package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/testbed"
)

// The laptop's command finds the site at an abstract unix socket, and gets an invitation. It then replaces itself by
// the bumpless program in the site's network namespace. The process keeps the user's terminal, files and signals.

const (
	laptopName = "bumpless"
	// runVariable selects one of several runs of the same user and checkout. The first run has the number 1.
	runVariable = "BUMPLESS_TRY"
	maxRuns     = 16
)

// invitation is the bumpless command of the site's laptop, or the reason why there is none.
type invitation struct {
	Args, Env []string
	Dir       string // the site's folder, which exists only in the site's mount namespace
	Error     string
}

// socketName returns the address of a run. It depends on the user and on the folder of this program.
func socketName(run string) (string, error) {
	program, err := os.Executable()
	folder := crc32.ChecksumIEEE([]byte(filepath.Dir(program)))
	return fmt.Sprintf("@bumpless-try/%d/%08x/%s", os.Getuid(), folder, run), err
}

// listenForLaptops takes the lowest free number of a run.
func listenForLaptops() (testbed.FileListener, error) {
	for run := 1; run <= maxRuns; run++ {
		name, err := socketName(strconv.Itoa(run))
		if err != nil {
			return nil, err
		}
		if l, err := net.ListenUnix("unix", &net.UnixAddr{Name: name}); !errors.Is(err, syscall.EADDRINUSE) {
			return l, err
		}
	}
	return nil, fmt.Errorf("%d sites are already running; end one with Ctrl-C", maxRuns)
}

// laptopCommand returns what the user types to reach the run that listens at socket. program is this program's path.
func laptopCommand(program, socket string) string {
	command := filepath.Join(filepath.Dir(program), laptopName)
	if !strings.Contains(command, "/") {
		command = "./" + command
	}
	if run := filepath.Base(socket); run != "1" {
		return runVariable + "=" + run + " " + command
	}
	return command
}

// serveLaptops sends an invitation to each client, in the background. An invitation holds no secret: only the same user
// can enter the namespaces and read the files.
func serveLaptops(l *net.UnixListener, invite func() invitation) error {
	// A client learns which process has last called listen. That must be this process, which is inside the namespaces.
	if err := control(l, func(fd int) error { return unix.Listen(fd, unix.SOMAXCONN) }); err != nil {
		return fmt.Errorf("listen for the command line: %w", err)
	}
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			_ = json.NewEncoder(conn).Encode(invite()) // the client may have ended
			conn.Close()
		}
	}()
	return nil
}

// control calls f with the file descriptor of c.
func control(c syscall.Conn, f func(fd int) error) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var result error
	err = raw.Control(func(fd uintptr) { result = f(int(fd)) })
	return errors.Join(err, result)
}

var errNotRunning = errors.New("the site is not running; start it with `make try`, as the same user")

// askSite returns the invitation of a run, and the ID of its process inside the namespaces.
func askSite(run string) (in invitation, pid int32, err error) {
	name, err := socketName(run)
	if err != nil {
		return in, 0, err
	}
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: name})
	if err != nil {
		return in, 0, fmt.Errorf("%w (%w)", errNotRunning, err)
	}
	defer conn.Close()
	var peer *unix.Ucred
	if err := control(conn, func(fd int) (err error) {
		peer, err = unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
		return err
	}); err != nil {
		return in, 0, err
	}
	if int(peer.Uid) != os.Getuid() { // anybody can take an abstract address, and the invitation names a program
		return in, 0, fmt.Errorf("the socket %s belongs to another user, with the ID %d", name, peer.Uid)
	}
	err = errors.Join(conn.SetDeadline(time.Now().Add(commandTimeout)),
		json.NewDecoder(io.LimitReader(conn, 64<<10)).Decode(&in))
	if errors.Is(err, syscall.ECONNRESET) || errors.Is(err, io.EOF) { // the site has just ended
		return in, 0, errNotRunning
	} else if err != nil {
		return in, 0, fmt.Errorf("the site does not answer: %w", err)
	}
	if in.Error != "" {
		return in, 0, errors.New(in.Error)
	}
	return in, peer.Pid, nil
}

// runAsLaptop replaces this process by the bumpless program. It returns only if it fails.
func runAsLaptop(args []string) error {
	in, pid, err := askSite(cmp.Or(os.Getenv(runVariable), "1"))
	if err != nil {
		return err
	}
	// A Go program has several threads, so it cannot enter a user namespace itself.
	nsenter, err := exec.LookPath("nsenter")
	if err != nil {
		return fmt.Errorf("%w; install the package util-linux", err)
	}
	proc := fmt.Sprint("/proc/", pid)
	ours, err1 := os.Readlink("/proc/self/ns/user")
	theirs, err2 := os.Readlink(proc + "/ns/user")
	if err := errors.Join(err1, err2); err != nil {
		return fmt.Errorf("find the site's namespaces: %w", err)
	}
	argv := []string{nsenter, "--net=" + proc + "/ns/net"}
	if ours != theirs {
		argv = append(argv, "--user="+proc+"/ns/user", "--preserve-credentials")
	}
	argv = append(argv, "--")
	outside := strings.NewReplacer(in.Dir, proc+"/root"+in.Dir)
	isHost := func(arg string) bool { return arg == "--host" || strings.HasPrefix(arg, "--host=") }
	if i := slices.Index(in.Args, "--host"); i >= 0 && slices.ContainsFunc(args, isHost) {
		in.Args = slices.Delete(in.Args, i, i+2)
	}
	for _, arg := range in.Args {
		argv = append(argv, outside.Replace(arg))
	}
	for _, variable := range in.Env {
		name, value, _ := strings.Cut(variable, "=")
		if err := os.Setenv(name, outside.Replace(value)); err != nil {
			return err
		}
	}
	return syscall.Exec(nsenter, append(argv, args...), os.Environ())
}
