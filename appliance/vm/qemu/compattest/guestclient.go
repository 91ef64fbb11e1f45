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

// health is the test guest's status. It counts the successful checks of its memory, each disk and its network port.
type health struct {
	Memory  uint64            `json:"memory"`
	Disks   map[string]uint64 `json:"disks"`
	Network uint64            `json:"network"`
	Wrong   string            `json:"wrong,omitempty"` // the first failed check
}

// beyond reports whether each of the test guest's self-checks has succeeded at least twice since the earlier status
// given as before. One success is not enough, because that check may have started before the earlier status was taken.
func (h health) beyond(before health) bool {
	for disk, n := range before.Disks {
		if h.Disks[disk] < n+2 {
			return false
		}
	}
	return h.Memory >= before.Memory+2 && h.Network >= before.Network+2
}

// answer is the test guest's one-line reply to a status query. It repeats the query, so that a late reply is not
// mistaken for the reply to a newer query.
type answer struct {
	Question string `json:"question"`
	Health   health `json:"health"`
}

const (
	bootTimeout  = 3 * time.Minute // long enough for emulation on a busy host
	checkTimeout = time.Minute
	pause        = 50 * time.Millisecond
)

// proveHealthy waits until all checks in the test guest have succeeded since this call began.
func proveHealthy(ctx context.Context, socket string, wait time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	var first, last *health
	var err error
	for asked := 0; ctx.Err() == nil; asked++ {
		var h health
		if h, err = ask(ctx, socket, fmt.Sprint(asked)); err != nil {
			sleep(ctx, pause) // the guest is still booting, or its port is not connected yet
			continue
		}
		if h.Wrong != "" {
			return errors.New("the guest's self-check failed: " + h.Wrong)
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
	return fmt.Errorf("the guest's self-checks made no progress within %v: at first %+v, then %+v", wait, *first, *last)
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// ask queries the test guest's status through its agent port.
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

// echoType is the EtherType of the test guest's frames (IEEE 802, local experimental 1).
const echoType = 0x88b5

// echo sends every test frame on the tap back to the guest, until the returned function is called.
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
			// the guest retries after a lost frame
			_ = conn.Send(ether.Frame{Dst: f.Src, EtherType: echoType, Payload: f.Payload})
		}
	}()
	return func() { conn.Close() }, nil
}
