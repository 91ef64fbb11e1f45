// Package background runs auxiliary programs, such as `bumpless doctor` and qemu-img, at a lower CPU priority than this
// process. On a host whose CPUs are all busy, they would otherwise delay the renewal of leases as much as a guest does.
package background

import (
	"bytes"
	"os/exec"
)

// Run is like cmd.Run. The program, its threads and its children get the lower priority.
func Run(cmd *exec.Cmd) error {
	ownGroup(cmd)
	if err := cmd.Start(); err != nil {
		return err
	}
	Lower(cmd.Process.Pid)
	return cmd.Wait()
}

// Output is like Run, and returns the program's standard output. The output includes the standard error unless
// cmd.Stderr is set.
func Output(cmd *exec.Cmd) ([]byte, error) {
	var out bytes.Buffer
	if cmd.Stdout = &out; cmd.Stderr == nil {
		cmd.Stderr = &out
	}
	err := Run(cmd)
	return out.Bytes(), err
}
