package compattest

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"bumpless/iec61850/ether"
)

// health of the test guest, as it tells it: how often it has found all of its memory, each of its
// disks and its network port in order.
type health struct {
	Memory  uint64            `json:"memory"`
	Disks   map[string]uint64 `json:"disks"`
	Network uint64            `json:"network"`
	Wrong   string            `json:"wrong,omitempty"` // what was not, first
}

// beyond tells whether each part was found in order again, twice: the first time may have begun
// before.
func (h health) beyond(before health) bool {
	for disk, n := range before.Disks {
		if h.Disks[disk] < n+2 {
			return false
		}
	}
	return h.Memory >= before.Memory+2 && h.Network >= before.Network+2
}

// answer to a question at the guest's port, both a line: the question comes back, so that one
// which is late is not taken for another's.
type answer struct {
	Question string `json:"question"`
	Health   health `json:"health"`
}

const (
	bootWait  = 3 * time.Minute // under emulation on a busy host
	checkWait = time.Minute
	pause     = 50 * time.Millisecond
)

// proveHealthy waits until the guest has found everything in order since this call.
func proveHealthy(ctx context.Context, socket string, wait time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	var first, last *health
	var err error
	for asked := 0; ctx.Err() == nil; asked++ {
		var h health
		if h, err = ask(ctx, socket, fmt.Sprint(asked)); err != nil {
			sleep(ctx, pause) // it boots, or its port is not connected yet
			continue
		}
		if h.Wrong != "" {
			return errors.New("the guest found " + h.Wrong)
		}
		if last = &h; first == nil {
			first = last
		}
		if h.beyond(*first) {
			return nil
		}
		sleep(ctx, pause)
	}
	if last == nil {
		return fmt.Errorf("the guest does not answer within %v: %w", wait, err)
	}
	return fmt.Errorf("the guest does not go on within %v: at first %+v, then %+v", wait, *first, *last)
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// ask the guest, by the port of its agent.
func ask(ctx context.Context, socket, question string) (health, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return health{}, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(2 * time.Second)); err != nil {
		return health{}, err
	}
	if _, err := fmt.Fprintln(conn, question); err != nil {
		return health{}, err
	}
	lines := bufio.NewScanner(conn)
	for lines.Scan() {
		var a answer
		if json.Unmarshal([]byte(strings.TrimSpace(lines.Text())), &a) == nil && a.Question == question {
			return a.Health, nil
		}
	}
	return health{}, errors.Join(errors.New("no answer"), lines.Err())
}

// echoType is the EtherType of the guest's frames, one for experiments (IEEE 802, local experimental 1).
const echoType = 0x88b5

// echo sends back what the guest sends by its port, until the returned function is called.
func echo(tap string) (end func(), err error) {
	if err := ether.Up(tap); err != nil {
		return nil, err
	}
	conn, err := ether.Open(tap, echoType)
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			f, err := conn.Receive(time.Time{})
			if err != nil {
				return
			}
			_ = conn.Send(ether.Frame{Dst: f.Src, EtherType: echoType, Payload: f.Payload}) // a lost one is sent again
		}
	}()
	return func() { conn.Close() }, nil
}
