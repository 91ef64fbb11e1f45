package testbed

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/testbed/mergingunit"
	"bumpless/iec61850/data"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
	"bumpless/iec61850/sv"
)

// Service sends a GOOSE stream and an SV stream from one host to another over one LAN. It timestamps each frame where
// it enters the LAN and where it arrives. That separates delays in the LAN from scheduling delays of the sender.
type Service struct {
	conns              []*ether.Conn
	stop               chan struct{}
	playing, receiving sync.WaitGroup
	samples, states    crossings

	mu     sync.Mutex
	failed error
}

const (
	serviceRate      = 4000    // SV frames per second, one sample each: 80 samples a cycle at 50 Hz
	maxServiceFrames = 1 << 20 // frames recorded for each stream: four minutes of SV
	// straggle is how long Close waits for the last frames to arrive.
	straggle = 300 * time.Millisecond
)

// gooseGaps is the repeating sequence of intervals between GOOSE frames.
var gooseGaps = []time.Duration{4 * time.Millisecond, 8 * time.Millisecond, 16 * time.Millisecond,
	20 * time.Millisecond}

// crossings records when each frame of one stream entered and left the LAN. The slices are indexed by frame number
// and hold Unix times in nanoseconds, or 0 for a frame that was not seen.
type crossings struct {
	mu            sync.Mutex
	entered, left []int64
}

func (c *crossings) saw(n uint32, at time.Time, left bool) {
	if n >= maxServiceFrames {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	list := &c.entered
	if left {
		list = &c.left
	}
	for len(*list) <= int(n) {
		*list = append(*list, 0)
	}
	(*list)[n] = at.UnixNano()
}

// NewService starts sending both streams from one host to the other.
func NewService(from, to *Host, lan string) (*Service, error) {
	s := &Service{stop: make(chan struct{})}
	open := func(h *Host, name string, types ...uint16) (c *ether.Conn, err error) {
		f := func() error { c, err = ether.Open(name, types...); return err }
		if h == nil {
			err = f()
		} else {
			err = h.InNetwork(f)
		}
		if err == nil {
			s.conns = append(s.conns, c)
		}
		return c, err
	}
	out, err1 := open(from, lan)
	enters, err2 := open(nil, Port(from.Name, lan), sv.EtherType, goose.EtherType)
	leaves, err3 := open(to, lan, sv.EtherType, goose.EtherType)
	if err := errors.Join(err1, err2, err3); err != nil {
		s.closeAll()
		return nil, fmt.Errorf("start a service from %s to %s: %w", from.Name, to.Name, err)
	}
	s.receiving.Add(2)
	go s.receive(enters, false)
	go s.receive(leaves, true)
	s.playing.Add(2)
	svDue := func(n int) time.Duration { return time.Duration(n) * time.Second / serviceRate }
	go s.play(svDue, func(n int) (ether.Frame, error) {
		// The first channel carries the frame number, because smpCnt wraps every second.
		values := [sv.Channels]sv.Measurement{{Value: int32(n)}}
		payload, err := sv.Marshal(sv.Frame{APPID: 0x4002, ASDUs: []sv.ASDU{{
			SvID:     "BUSA",
			SmpCnt:   uint16(n % serviceRate),
			ConfRev:  1,
			SmpSynch: 2,
			SeqData:  sv.EncodePhsMeas(values),
		}}})
		return ether.Frame{Dst: mergingunit.Destination, EtherType: sv.EtherType, Payload: payload}, err
	}, out)
	go s.play(gooseDue, func(n int) (ether.Frame, error) {
		payload, err := goose.Marshal(goose.Frame{APPID: 0x1002, PDU: goose.PDU{
			GocbRef:             "BUSALD0/LLN0$GO$gcb",
			TimeAllowedToLiveMs: 60,
			DatSet:              "BUSALD0/LLN0$ds",
			StNum:               1,
			SqNum:               uint32(n),
			ConfRev:             1,
			AllData:             []data.Value{{Kind: data.Boolean, Bool: true}},
		}})
		dst := ether.Addr{0x01, 0x0c, 0xcd, 0x01, 0x00, 0x02}
		return ether.Frame{Dst: dst, EtherType: goose.EtherType, Payload: payload}, err
	}, out)
	return s, nil
}

func gooseDue(n int) (at time.Duration) {
	for _, gap := range gooseGaps {
		at += gap * time.Duration(n/len(gooseGaps))
	}
	for _, gap := range gooseGaps[:n%len(gooseGaps)] {
		at += gap
	}
	return at
}

// play sends each frame n at the time due(n) until the service stops. A late frame is sent immediately.
func (s *Service) play(due func(n int) time.Duration, frame func(n int) (ether.Frame, error), out *ether.Conn) {
	defer s.playing.Done()
	start := time.Now()
	for n := 0; ; n++ {
		select {
		case <-s.stop:
			return
		case <-time.After(time.Until(start.Add(due(n)))):
		}
		f, err := frame(n)
		f.VLAN = ether.VLAN{Present: true, Priority: 4}
		if err == nil {
			err = out.Send(f)
		}
		if err != nil {
			s.fail(err)
			return
		}
	}
}

func (s *Service) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failed = errors.Join(s.failed, err)
}

func (s *Service) receive(c *ether.Conn, left bool) {
	defer s.receiving.Done()
	for {
		f, err := c.Receive(time.Time{})
		if err == nil {
			err = s.saw(f, left)
		} else if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			s.fail(err)
			return
		}
	}
}

func (s *Service) saw(f ether.Frame, left bool) error {
	if f.EtherType == goose.EtherType {
		g, err := goose.Unmarshal(f.Payload)
		if err == nil {
			s.states.saw(g.PDU.SqNum, f.Received, left)
		}
		return err
	}
	m, err := sv.Unmarshal(f.Payload)
	if err == nil {
		s.samples.saw(binary.BigEndian.Uint32(m.ASDUs[0].SeqData), f.Received, left)
	}
	return err
}

// Close stops the streams. The measurements remain available.
func (s *Service) Close() error {
	select {
	case <-s.stop:
		return s.failed
	default:
	}
	close(s.stop)
	s.playing.Wait()
	time.Sleep(straggle)
	s.closeAll()
	s.receiving.Wait()
	return s.failed
}

func (s *Service) closeAll() {
	for _, c := range s.conns {
		_ = c.Close() // an error from closing a socket does not matter here
	}
}

// Crossing summarizes the loss and latency of one stream's frames in a LAN during some period.
type Crossing struct {
	Frames, Lost  int
	Median, Most  time.Duration // median and maximum transit time
	P999          time.Duration
	LargestGap    time.Duration // largest gap between consecutive frames at the receiver
	LargestEnters time.Duration // largest gap between consecutive frames at the sender
}

func (c Crossing) String() string {
	return fmt.Sprintf("%d frames, %d lost, transit time %v (median), %v (99.9 %%), %v (max); "+
		"largest gap %v, at the sender %v",
		c.Frames, c.Lost, c.Median, c.P999, c.Most, c.LargestGap, c.LargestEnters)
}

// Between returns the statistics of the SV and GOOSE frames that entered the LAN in the given period.
// Call it after Close.
func (s *Service) Between(from, to time.Time) (samples, states Crossing) {
	return s.samples.between(from, to), s.states.between(from, to)
}

func (c *crossings) between(from, to time.Time) (r Crossing) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var took, entered, left []int64
	for n, at := range c.entered {
		if at < from.UnixNano() || at > to.UnixNano() {
			continue
		}
		r.Frames++
		entered = append(entered, at)
		if n >= len(c.left) || c.left[n] == 0 {
			r.Lost++
			continue
		}
		left = append(left, c.left[n])
		took = append(took, c.left[n]-at)
	}
	slices.Sort(took)
	if len(took) > 0 {
		r.Median = time.Duration(took[len(took)/2])
		r.P999 = time.Duration(took[len(took)*999/1000])
		r.Most = time.Duration(took[len(took)-1])
	}
	r.LargestGap, r.LargestEnters = largestGap(left), largestGap(entered)
	return r
}

func largestGap(at []int64) (gap time.Duration) {
	slices.Sort(at) // a veth may reorder
	for i := 1; i < len(at); i++ {
		gap = max(gap, time.Duration(at[i]-at[i-1]))
	}
	return gap
}
