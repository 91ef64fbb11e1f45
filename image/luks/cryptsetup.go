package luks

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// program is the path of cryptsetup, from Debian's package cryptsetup-bin.
const program = "/usr/sbin/cryptsetup"

// noPermission is the exit status of cryptsetup if the key matches no key slot.
const noPermission = 2

// cryptsetup runs cryptsetup(8) and returns its output. In args, {0} and {1} are replaced by paths from which keys[0]
// and keys[1] can be read. The paths are pipes, so no key is written to a file.
func cryptsetup(input []byte, keys []string, args ...string) ([]byte, error) {
	cmd := exec.Command(program, append([]string{"--batch-mode"}, args...)...)
	cmd.Env = append(os.Environ(), "DM_DISABLE_UDEV=1") // an appliance has no udev
	cmd.Stdin = bytes.NewReader(input)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	for i, key := range keys {
		file, err := pipe(key)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		cmd.ExtraFiles = append(cmd.ExtraFiles, file)
		for j, a := range cmd.Args {
			cmd.Args[j] = strings.ReplaceAll(a, fmt.Sprintf("{%d}", i), fmt.Sprintf("/proc/self/fd/%d", 3+i))
		}
	}
	out, err := cmd.Output()
	var ended *exec.ExitError
	if errors.As(err, &ended) && ended.ExitCode() == noPermission {
		return nil, ErrWrongKey
	}
	if err != nil {
		return nil, fmt.Errorf("cryptsetup (package cryptsetup-bin): %w: %s", err, strings.TrimSpace(stderr.String()))
	}
	return out, nil
}

// pipe returns the read end of a pipe that contains text.
func pipe(text string) (*os.File, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	_, err = w.WriteString(text) // a key fits into the pipe's buffer, so this does not block
	if err := errors.Join(err, w.Close()); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}
