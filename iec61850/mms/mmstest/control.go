package mmstest

import (
	"errors"
	"fmt"
	"time"

	"bumpless/iec61850/data"
	"bumpless/iec61850/mms/server"
)

// notice is an information report on variables: a LastApplError, a command termination, or both.
type notice struct {
	names  []string
	values []data.Value
}

// cause returns the cause in the notice's LastApplError, or nil if it has none.
func (n notice) cause() error {
	if n.names[0] != "LastApplError" {
		return nil
	}
	if fields := n.values[0].Elements; len(fields) == 5 {
		return server.Cause(fields[4].Int)
	}
	return errors.New("invalid LastApplError")
}

// Command writes the service "SBOw", "Oper" or "Cancel" of a control such as "BAY1LD0/GGIO1$CO$SPCSO1". If the server
// refuses with a LastApplError, the error wraps its server.Cause.
func (c *Client) Command(object, service string, value bool) error {
	const stationControl = 2
	fields := []data.Value{
		data.NewBool(value), data.NewStructure(data.NewInt(stationControl), data.NewOctets([]byte("mmstest"))),
		data.NewUint(1), data.NewTime(data.At(time.Now(), data.AccuracyUnspecified)), data.NewBool(false),
	}
	if service != "Cancel" {
		fields = append(fields, data.NewBits(2))
	}
	err := c.Write(object+"$"+service, data.NewStructure(fields...))
	if last := len(c.notices) - 1; err != nil && last >= 0 && len(c.notices[last].names) == 1 {
		if cause := c.notices[last].cause(); cause != nil {
			c.notices = c.notices[:last]
			return fmt.Errorf("%w: %w", err, cause)
		}
	}
	return err
}

// Termination waits for the termination of a command. If the command has failed, the error wraps a server.Cause.
func (c *Client) Termination(object string, timeout time.Duration) error {
	if err := c.await(timeout, func() bool { return len(c.notices) > 0 }); err != nil {
		return fmt.Errorf("termination of %s: %w", object, err)
	}
	n := c.notices[0]
	c.notices = c.notices[1:]
	if n.names[len(n.names)-1] != object+"$Oper" {
		return fmt.Errorf("received a report on %v instead of the termination of %s", n.names, object)
	}
	if err := n.cause(); err != nil {
		return fmt.Errorf("the command to %s has failed: %w", object, err)
	}
	return nil
}

// Operate selects and operates a control, and waits for the termination.
func (c *Client) Operate(object string, value bool, timeout time.Duration) error {
	for _, service := range []string{"SBOw", "Oper"} {
		if err := c.Command(object, service, value); err != nil {
			return err
		}
	}
	return c.Termination(object, timeout)
}
