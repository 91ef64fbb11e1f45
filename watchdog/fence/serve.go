package fence

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"golang.org/x/sys/unix"
)

// A Remote and its driver process exchange lines of JSON: one request, then one reply.

// maxMessage is the size limit of a request or a reply in bytes.
const maxMessage = 1 << 20

// operation names a method of Device or Board.
type operation string

const (
	opPower     operation = "power"
	opSwitchOff operation = "off"
	opSwitchOn  operation = "on"
	opIdentity  operation = "identity"
	opSensors   operation = "sensors"
	opClose     operation = "close"
)

type request struct {
	ID     uint64
	Op     operation
	Config Config
	// Files holds the files that Config names, because the driver process may not read them.
	Files map[string]file
	// Deadline is a time of the kernel's monotonic clock. It is not a duration, so that a process that was stalled does
	// not switch a host off late.
	Deadline time.Duration
}

// file is the content of a file, or the reason why it cannot be read.
type file struct {
	Content []byte
	Error   string
}

type reply struct {
	ID       uint64
	Error    string   `json:",omitempty"`
	Power    Power    `json:",omitempty"`
	Identity Identity `json:",omitzero"`
	Sensors  []Sensor `json:",omitempty"`
}

func monotonic() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &t) // fails only for an unknown clock
	return time.Duration(t.Nano())
}

// messages returns a scanner for the messages on a connection.
func messages(r io.Reader) *bufio.Scanner {
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, maxMessage)
	return lines
}

// Serve is the driver process of a Remote. It executes the requests on conn until the connection ends.
func Serve(conn io.ReadWriter) error {
	var d driver
	lines := messages(conn)
	for lines.Scan() {
		var r request
		if err := json.Unmarshal(lines.Bytes(), &r); err != nil {
			return fmt.Errorf("decode a request: %w", err)
		}
		answer, err := d.execute(r)
		if answer.ID = r.ID; err != nil {
			answer.Error = err.Error()
		}
		if err := json.NewEncoder(conn).Encode(answer); err != nil {
			return err
		}
	}
	return lines.Err()
}

// driver is the state of a driver process.
type driver struct {
	device Device // nil before the first request
	files  map[string]file
}

func (d *driver) execute(r request) (answer reply, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), r.Deadline-monotonic())
	defer cancel()
	if err := ctx.Err(); err != nil {
		return answer, fmt.Errorf("the driver process received the request too late: %w", err)
	}
	if d.files = r.Files; d.device == nil {
		r.Config.files = d
		device, err := Open(r.Config)
		if err != nil {
			return answer, err
		}
		d.device = device
	}
	switch board, isBoard := d.device.(Board); {
	case r.Op == opPower:
		answer.Power, err = d.device.Power(ctx)
	case r.Op == opSwitchOff:
		err = d.device.SwitchOff(ctx)
	case r.Op == opSwitchOn:
		err = d.device.SwitchOn(ctx)
	case r.Op == opIdentity:
		answer.Identity, err = d.device.Identity(ctx)
	case r.Op == opSensors && isBoard:
		answer.Sensors, err = board.Sensors(ctx)
	case r.Op == opClose:
		d.device.Close()
	default:
		err = fmt.Errorf("a fence device of kind %q does not support the operation %q", r.Config.Kind, r.Op)
	}
	return answer, err
}

// readFile returns a file that came with the current request.
func (d *driver) readFile(path string) ([]byte, error) {
	f, ok := d.files[path]
	switch {
	case !ok:
		return nil, fs.ErrNotExist
	case f.Error != "":
		return nil, errors.New(f.Error)
	}
	return f.Content, nil
}
