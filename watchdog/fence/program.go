package fence

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"
)

// maxOutput is how many bytes of a fence program's output are kept.
const maxOutput = 4096

// program is a Device that runs an operator's executable, for example to control a power strip or a relay:
//
//	PROGRAM status HOST    prints on or off
//	PROGRAM off HOST
//	PROGRAM on HOST
//
// The environment variables FENCE_ADDRESS, FENCE_USER and FENCE_PASSWORD_FILE come from the configuration. A non-zero
// exit status is a failure, and the program's standard error is included in the error message.
type program struct{ config Config }

func (p program) run(ctx context.Context, action string) (string, error) {
	c := exec.CommandContext(ctx, p.config.Program, action, p.config.Host)
	c.Env = append(os.Environ(), "FENCE_ADDRESS="+p.config.Address, "FENCE_USER="+p.config.User,
		"FENCE_PASSWORD_FILE="+p.config.PasswordFile)
	c.WaitDelay = 100 * time.Millisecond // its children may hold the pipes
	var out, errs limitedBuffer
	c.Stdout, c.Stderr = &out, &errs
	if err := c.Run(); err != nil {
		return "", fmt.Errorf("%s %s %s: %w: %s",
			p.config.Program, action, p.config.Host, err, strings.TrimSpace(errs.String()))
	}
	return strings.TrimSpace(out.String()), nil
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

// limitedBuffer keeps the first maxOutput bytes written to it, and discards the rest.
type limitedBuffer struct{ bytes.Buffer }

func (c *limitedBuffer) Write(b []byte) (int, error) {
	if room := maxOutput - c.Len(); room > 0 {
		c.Buffer.Write(b[:min(room, len(b))])
	}
	return len(b), nil
}
