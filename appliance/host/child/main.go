package child

import (
	"fmt"
	"net"
	"os"
	"strconv"
	"syscall"
)

// command is the first argument of a child.
const command = "child"

// daemonFD is the file descriptor of the connection to the daemon. Options.Files follow it.
const daemonFD = 3

// Program is the code of a child.
type Program struct {
	// Name is the Options.Name that selects the program.
	Name string
	// Run serves the daemon until the connection ends. files are Options.Files.
	Run func(daemon net.Conn, files []*os.File) error
	// StartsProcesses allows the child to run other programs. They inherit its user and its limits.
	StartsProcesses bool
}

// Main runs one of the programs and exits, if Start has started this process. Otherwise it returns at once. Call it
// first in main, or in TestMain.
func Main(programs ...Program) {
	if len(os.Args) != 4 || os.Args[1] != command {
		return
	}
	err := fmt.Errorf("unknown child process %q", os.Args[2])
	for _, p := range programs {
		if p.Name == os.Args[2] {
			err = p.run(os.Args[3])
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	syscall.Exit(0) // os.Exit(0) panics in a test
}

func (p Program) run(fileCount string) error {
	count, err := strconv.ParseUint(fileCount, 10, 8)
	if err != nil {
		return err
	}
	if err := confine(p.StartsProcesses); err != nil {
		return fmt.Errorf("confine the process: %w", err)
	}
	var files []*os.File
	for fd := daemonFD; fd <= daemonFD+int(count); fd++ {
		syscall.CloseOnExec(fd)
		files = append(files, os.NewFile(uintptr(fd), "inherited"))
	}
	daemon, err := net.FileConn(files[0])
	if err != nil {
		return fmt.Errorf("connect to the daemon: %w", err)
	}
	files[0].Close()
	return p.Run(daemon, files[1:])
}
