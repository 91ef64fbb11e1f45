package relay

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"bumpless/migrate/link"
	"bumpless/migrate/stream"
)

// source generates the migration stream of a fake QEMU whose guest has two RAM blocks.
type source struct {
	bytes.Buffer
	block  int // RAM block of the last page written
	memory [2][]byte
	random *rand.Rand
}

var testBlocks = [2]string{"pc.ram", "vga.vram"}

const (
	testPages   = 64 // of each block
	testSection = 2
)

func (s *source) u64(n uint64) { s.Write(binary.BigEndian.AppendUint64(nil, n)) }
func (s *source) u32(n uint32) { s.Write(binary.BigEndian.AppendUint32(nil, n)) }
func (s *source) name(n string) {
	s.WriteByte(byte(len(n)))
	s.WriteString(n)
}

func newSource(seed uint64) *source {
	s := &source{block: -1, random: rand.New(rand.NewPCG(seed, 1))}
	s.WriteString("QEVM")
	s.u32(3)
	s.WriteByte(7)
	s.u32(11)
	s.WriteString("pc-q35-10.0")
	s.command(stream.CommandOpenReturnPath)
	s.WriteByte(1)
	s.u32(testSection)
	s.name("ram")
	s.u32(0)
	s.u32(4)
	s.u64(2*testPages*stream.PageSize | 4)
	for i, name := range testBlocks {
		s.name(name)
		s.u64(testPages * stream.PageSize)
		s.memory[i] = make([]byte, testPages*stream.PageSize)
	}
	s.endSection()
	return s
}

func (s *source) command(number uint16) {
	s.WriteByte(8)
	s.Write(binary.BigEndian.AppendUint16(nil, number))
	s.Write([]byte{0, 0})
}

func (s *source) endSection() {
	s.u64(flagEnd)
	s.WriteByte(footerByte)
	s.u32(testSection)
}

// write changes a page randomly, and encodes it as a full page, a zero page or a delta.
func (s *source) write(block, page int) {
	content := s.memory[block][page*stream.PageSize:][:stream.PageSize]
	before := bytes.Clone(content)
	flags, body := uint64(flagPage), content
	switch n := s.random.IntN(10); {
	case n == 0:
		clear(content)
		flags, body = flagZero, []byte{0}
	case n < 4:
		for i := range content {
			content[i] = byte(s.random.Uint32())
		}
	default:
		content[s.random.IntN(stream.PageSize)]++
		delta, ok := link.AppendDelta(nil, before, content)
		if n > 7 && ok {
			flags, body = flagDelta, append([]byte{1, byte(len(delta) >> 8), byte(len(delta))}, delta...)
		}
	}
	head := uint64(page)*stream.PageSize | flags
	if block == s.block {
		s.u64(head | flagContinue)
	} else {
		s.u64(head)
		s.name(testBlocks[block])
		s.block = block
	}
	s.Write(body)
}

// pass writes one pass over the guest's memory, in which each page is dirty with the given probability.
func (s *source) pass(open byte, chance float64) {
	s.WriteByte(open)
	s.u32(testSection)
	for block := range testBlocks {
		for page := range testPages {
			if s.random.Float64() < chance {
				s.write(block, page)
			}
		}
	}
	s.endSection()
}

const deviceState = "\x04device state and what follows"

// loaded decodes a stream like a destination QEMU. It returns the guest's memory, the unparsed rest, and the error that
// ended parsing.
func loaded(in io.Reader) (memory [2][]byte, rest []byte, why error) {
	for i := range memory {
		memory[i] = make([]byte, testPages*stream.PageSize)
	}
	r := stream.NewReader(in, 64<<10)
	r.TakeDeltas()
	for {
		item, err := r.Next()
		if err != nil {
			rest, _ := io.ReadAll(r.Rest())
			return memory, rest, err
		}
		if item.Kind != stream.Page {
			continue
		}
		page := memory[item.Block][item.Offset:][:stream.PageSize]
		switch {
		case item.Delta != nil:
			if err := link.ApplyDelta(page, item.Delta); err != nil {
				return memory, nil, fmt.Errorf("page %x: %w", item.Offset, err)
			}
		case item.Zero:
			clear(page)
		default:
			copy(page, item.Data)
		}
	}
}

// carried sends a stream through a pair of relays, and returns what the destination receives.
func carried(t *testing.T, p *pair, sent []byte) []byte {
	t.Helper()
	got := make(chan []byte, 1)
	p.serve(t, func(c *net.TCPConn) {
		b, _ := io.ReadAll(c)
		got <- b
	})
	c := p.dial(t)
	for len(sent) > 0 { // send in chunks
		n := min(len(sent), 100_000)
		if _, err := c.Write(sent[:n]); err != nil {
			t.Fatal(err)
		}
		sent = sent[n:]
		time.Sleep(time.Millisecond)
	}
	must(t, c.CloseWrite())
	select {
	case b := <-got:
		return b
	case <-time.After(20 * time.Second):
		t.Fatal("the destination waits for the end of the stream")
		return nil
	}
}

func TestMemoryArrivesIntact(t *testing.T) {
	p := newPair(t, nil)
	for seed := range uint64(3) {
		s := newSource(seed)
		s.pass(openPart, 1)
		for range 20 {
			s.pass(openPart, 0.2)
		}
		s.command(stream.CommandSwitchoverStart)
		s.pass(openLast, 0.1)
		s.WriteString(deviceState)
		got := carried(t, p, s.Bytes())
		memory, rest, err := loaded(bytes.NewReader(got))
		if !bytes.Equal(memory[0], s.memory[0]) || !bytes.Equal(memory[1], s.memory[1]) {
			t.Errorf("seed %d: the memory is not the source's (%v)", seed, err)
		}
		if string(rest) != deviceState {
			t.Errorf("seed %d: the device state is %.60q; want %q", seed, rest, deviceState)
		}
		if len(got) >= s.Len() {
			t.Errorf("seed %d: %d bytes came of %d; want fewer", seed, len(got), s.Len())
		}
	}
}

// The relay must forward an unknown item and everything after it unchanged.
func TestUnknownRecordPassesThrough(t *testing.T) {
	p := newPair(t, nil)
	for name, unknown := range map[string]func(*source){
		"a command between sections": func(s *source) { s.command(3) },
		"a page of an unknown form": func(s *source) {
			s.WriteByte(openPart)
			s.u32(testSection)
			s.write(1, 3)
			s.write(0, 7)
			s.u64(0x200 | flagContinue) // MULTIFD_FLUSH
		},
		"another section": func(s *source) { s.WriteByte(1); s.u32(9); s.name("block") },
	} {
		s := newSource(7)
		s.pass(openPart, 1)
		s.pass(openPart, 0.2)
		unknown(s)
		s.WriteString("data in some unknown format")
		end := s.Bytes()[s.Len()-32:] // includes the end of the unknown item
		_, _, why := loaded(bytes.NewReader(s.Bytes()))
		memory, rest, err := loaded(bytes.NewReader(carried(t, p, s.Bytes())))
		if !bytes.Equal(memory[0], s.memory[0]) || !bytes.Equal(memory[1], s.memory[1]) {
			t.Errorf("%s: the memory is not the source's", name)
		}
		if !bytes.HasSuffix(rest, end) {
			t.Errorf("%s: the rest is %.60q; want it to end with %q", name, rest, end)
		}
		var want, got *stream.Error
		if !errors.As(why, &want) || !errors.As(err, &got) || want.Field != got.Field {
			t.Errorf("%s: the relayed stream fails with %v; want the original stream's error, %v", name, err, why)
		}
	}
}
