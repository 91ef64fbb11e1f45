package relay

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/migrate/stream"
)

// An attacker can open many idle connections to the relay's port. The peer must still be able to reconnect, here in the
// middle of a migration.
func TestIdleConnsDoNotBlockPeer(t *testing.T) {
	var w *testProxy
	p := newPair(t, func(near, far *Options) { w, near.Peer = newTestProxy(t, far.Listen, 0) })
	p.serve(t, digest)
	c, data := p.dial(t), noise(1, 4<<20)
	_, err := c.Write(data[:2<<20])
	must(t, err)
	for range 300 {
		stranger, err := net.Dial("tcp", p.far.Listen)
		must(t, err)
		defer stranger.Close()
	}
	w.cut(-1)
	began := time.Now()
	_, err = c.Write(data[2<<20:])
	must(t, err)
	must(t, answered(c, data))
	if took := time.Since(began); took > 8*time.Second {
		t.Errorf("the migration resumed only after %v, when the idle connections had timed out", took)
	}
}

// endless writes the migration stream of a 1 TiB guest with distinct pages, until a write fails.
func endless(c io.Writer) {
	var s source
	s.random = newSource(1).random
	s.Write(newSource(1).Bytes()[:29])
	s.WriteByte(1)
	s.u32(testSection)
	s.name("ram")
	s.u32(0)
	s.u32(4)
	s.u64(1<<40 | 4)
	s.name("pc.ram")
	s.u64(1 << 40)
	s.endSection()
	s.WriteByte(openPart)
	s.u32(testSection)
	s.u64(flagPage)
	s.name("pc.ram")
	content := noise(7, stream.PageSize)
	s.Write(content)
	for offset := uint64(stream.PageSize); ; offset += stream.PageSize {
		s.u64(offset | flagPage | flagContinue)
		binary.BigEndian.PutUint64(content, offset)
		s.Write(content)
		if s.Len() >= 1<<20 {
			if _, err := c.Write(s.Bytes()); err != nil {
				return
			}
			s.Reset()
		}
	}
}

// Endless migrations must stay within the relays' memory limit and must not block another migration. Some of their
// destinations read nothing, and the others read everything.
func TestEndlessGuestsStayInLimit(t *testing.T) {
	p := newPair(t, nil)
	over := make(chan struct{})
	p.serve(t, func(c *net.TCPConn) {
		head := make([]byte, 29)
		if _, err := io.ReadFull(c, head[:1]); err != nil {
			return
		}
		if head[0] == 'G' {
			digest(c)
			return
		}
		if _, err := io.ReadFull(c, head[1:]); err != nil {
			return
		}
		_ = stream.WriteReturn(c, stream.ReturnMessage{Type: stream.ReturnSwitchoverAck})
		if c.RemoteAddr().(*net.TCPAddr).Port%2 == 0 {
			_, _ = io.Copy(io.Discard, c)
		}
		<-over
	})
	defer close(over)
	const guests, window = 20, 256 << 10
	for range guests {
		go endless(p.dial(t))
	}
	p.await(t, "endless guests", func(s Status) bool {
		var taken int64
		for _, m := range s.Migrations {
			taken += m.TakenBytes
		}
		return len(s.Migrations) == guests && taken > 384<<20
	})
	c, data := p.dial(t), noise(3, 4<<20)
	_, err := c.Write([]byte("G"))
	must(t, err)
	must(t, sendAll(c, data))
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	// The heap may hold both relays' memory limits, plus each stream's minimum flow-control window at both ends, and 50
	// % more for buffers.
	if limit := uint64(3 * (2*64<<20 + 2*guests*window) / 2); m.HeapInuse > limit {
		t.Errorf("%d MiB are in use; want at most %d", m.HeapInuse>>20, limit>>20)
	} else {
		t.Logf("%d MiB are in use, of %d", m.HeapInuse>>20, limit>>20)
	}
}

// Streams that are opened and reset at once must not leave sockets that wait for a target.
func TestResetCancelsDial(t *testing.T) {
	// With a full accept queue the kernel drops SYNs, so connecting blocks until the timeout.
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	must(t, err)
	defer unix.Close(fd)
	must(t, unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	must(t, unix.Listen(fd, 0))
	local, err := unix.Getsockname(fd)
	must(t, err)
	port := local.(*unix.SockaddrInet4).Port
	address := fmt.Sprintf("127.0.0.1:%d", port)
	for range 3 {
		if c, err := net.DialTimeout("tcp", address, 100*time.Millisecond); err == nil {
			defer c.Close()
		}
	}
	p := newPairTo(t, port, nil)
	c := p.dial(t)
	time.Sleep(200 * time.Millisecond)
	const refused = "a migration from the peer is refused"
	if strings.Contains(p.log.String(), refused) {
		t.Fatal("the target is refused at once; want one that does not answer")
	}
	reset(c)
	for end := time.Now().Add(connectTimeout / 2); !strings.Contains(p.log.String(),
		refused); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the relay is still connecting to the target after the stream was reset")
		}
	}
}
