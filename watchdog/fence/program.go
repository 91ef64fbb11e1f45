package fence

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// maxOutput is how many bytes of a fence program's output are kept.
const maxOutput = 4096

// program is a Device that runs an operator's executable, for example to control a power strip or a relay:
//
//	PROGRAM status HOST    prints on or off
//	PROGRAM off HOST
//	PROGRAM on HOST
//
// The environment variables FENCE_ADDRESS and FENCE_USER come from the configuration. FENCE_PASSWORD_FILE names a copy
// of the password file, because the program's user may not read the original. A non-zero exit status is a failure, and
// the program's standard error is included in the error message.
type program struct{ config Config }

func (p program) run(ctx context.Context, action string) (string, error) {
	c := exec.CommandContext(ctx, p.config.Program, action, p.config.Host)
	passwordFile := ""
	if p.config.PasswordFile != "" {
		password, err := p.passwordCopy()
		if err != nil {
			return "", fmt.Errorf("pass the password to %s: %w", p.config.Program, err)
		}
		defer password.Close()
		passwordFile, c.ExtraFiles = "/proc/self/fd/3", []*os.File{password}
	}
	c.Env = append(os.Environ(), "FENCE_ADDRESS="+p.config.Address, "FENCE_USER="+p.config.User,
		"FENCE_PASSWORD_FILE="+passwordFile)
	c.WaitDelay = 100 * time.Millisecond // its children may hold the pipes
	var out, errs limitedBuffer
	c.Stdout, c.Stderr = &out, &errs
	if err := c.Run(); err != nil {
		return "", fmt.Errorf("%s %s %s: %w: %s",
			p.config.Program, action, p.config.Host, err, strings.TrimSpace(errs.String()))
	}
	return strings.TrimSpace(out.String()), nil
}

// passwordCopy returns a copy of the password file in memory.
func (p program) passwordCopy() (*os.File, error) {
	content, err := p.config.readFile(p.config.PasswordFile)
	if err != nil {
		return nil, err
	}
	fd, err := unix.MemfdCreate("password", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(fd), "password")
	if _, err := f.WriteAt(content, 0); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

func (p program) Power(ctx context.Context) (Power, error) {
	output, err := p.run(ctx, "status")
	if err != nil {
		return Unknown, err
	}
	switch power := Power(strings.ToLower(output)); power {
	case On, Off:
		return power, nil
	}
	return Unknown, fmt.Errorf("%s status %s printed %.60q, want on or off", p.config.Program, p.config.Host, output)
}

func (p program) SwitchOff(ctx context.Context) error {
	_, err := p.run(ctx, "off")
	return err
}

func (p program) SwitchOn(ctx context.Context) error {
	_, err := p.run(ctx, "on")
	return err
}

// Identity implements Device. A power strip or a relay does not know its server.
func (p program) Identity(context.Context) (Identity, error) { return Identity{}, nil }

func (p program) Close() {}

// limitedBuffer keeps the first maxOutput bytes written to it, and discards the rest. It does not embed the buffer,
// because io.Copy would use the buffer's ReadFrom method and bypass the limit.
type limitedBuffer struct{ kept bytes.Buffer }

func (c *limitedBuffer) Write(b []byte) (int, error) {
	c.kept.Write(b[:min(maxOutput-c.kept.Len(), len(b))])
	return len(b), nil
}

func (c *limitedBuffer) String() string { return c.kept.String() }
