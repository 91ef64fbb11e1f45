package mergingunit

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/iec61850/ether"
	"bumpless/iec61850/sv"
)

// Unit is a simulated merging unit that sends one Sampled Values stream.
type Unit struct {
	conn *ether.Conn
	stop chan struct{}
	done sync.WaitGroup

	fault atomic.Bool
}

// samplesPerFrame batches samples, because an emulated guest takes an interrupt for each frame.
// With one sample per frame it would have no time for anything else.
const samplesPerFrame = 8

// Destination is the multicast MAC address of the stream.
var Destination = ether.Addr{0x01, 0x0c, 0xcd, 0x04, 0x00, 0x01}

// New starts sending the stream on a network interface. It sends rate samples in each second, which is the real time
// that the subscribers see as one second.
func New(port, svID string, rate uint16, second time.Duration) (*Unit, error) {
	conn, err := ether.Open(port) // send only: without EtherTypes it receives nothing
	if err != nil {
		return nil, fmt.Errorf("start the merging unit: %w", err)
	}
	m := &Unit{conn: conn, stop: make(chan struct{})}
	m.done.Add(1)
	go m.play(svID, rate, second)
	return m, nil
}

// SetFault starts or ends a simulated short circuit, during which the samples show a current of FaultA amperes.
func (m *Unit) SetFault(on bool) { m.fault.Store(on) }

// Close ends the stream.
func (m *Unit) Close() error {
	close(m.stop)
	m.done.Wait()
	return m.conn.Close()
}

func (m *Unit) play(svID string, rate uint16, second time.Duration) {
	defer m.done.Done()
	period := samplesPerFrame * second / time.Duration(rate)
	start, sent := time.Now(), 0
	for {
		wait := time.Until(start.Add(time.Duration(sent) * period))
		select {
		case <-m.stop:
			return
		case <-time.After(wait):
		}
		if payload, err := sv.Marshal(samples(svID, rate, sent*samplesPerFrame, m.fault.Load())); err == nil {
			// A full queue drops the frame, as a real bus does. The guest counts the loss.
			_ = m.conn.Send(ether.Frame{
				Dst:       Destination,
				VLAN:      ether.VLAN{Present: true, Priority: 4},
				EtherType: sv.EtherType,
				Payload:   payload,
			})
		}
		sent++
	}
}

func samples(svID string, rate uint16, first int, fault bool) sv.Frame {
	f := sv.Frame{APPID: 0x4001}
	for i := range samplesPerFrame {
		n := (first + i) % int(rate)
		f.ASDUs = append(f.ASDUs, sv.ASDU{
			SvID:     svID,
			SmpCnt:   uint16(n),
			ConfRev:  1,
			SmpSynch: 2,
			SeqData:  sv.EncodePhsMeas(waves(float64(n)/float64(rate), fault)),
		})
	}
	return f
}
