package migrator

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"bumpless/migrate/memory/memorytest"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/stream"

	"golang.org/x/sys/unix"
)

// guestRAM generates memory like a freshly booted Debian guest's. The fraction nonZero of the pages has content.
// 22 % of those are incompressible, and the rest contain code and data from this test binary.
func guestRAM(tb testing.TB, pages int, nonZero float64) [][]byte {
	tb.Helper()
	program, err := os.ReadFile("/proc/self/exe")
	must(tb, err)
	random := rand.New(rand.NewPCG(1, 2))
	noise := rand.NewChaCha8([32]byte{1})
	ram := make([][]byte, pages)
	for run := 0; run < pages; run += 16 { // used pages come in runs
		if random.Float64() >= nonZero {
			continue
		}
		at := random.IntN(len(program)/stream.PageSize-16) * stream.PageSize
		for i := range min(16, pages-run) {
			p := make([]byte, stream.PageSize)
			if copy(p, program[at+i*stream.PageSize:]); random.Float64() < 0.22 {
				_, _ = noise.Read(p) // never fails
			}
			ram[run+i] = p
		}
	}
	return ram
}

// largeGuest streams its memory once, as fast as it is read, with vectored writes as QEMU does. It then waits to be
// stopped. Its own CPU time is counted separately.
type largeGuest struct {
	ram       [][]byte
	began     time.Time
	took      atomic.Int64 // ns until the last page reached the destination
	cpu       atomic.Int64 // CPU time of both fake QEMUs, in ns
	tail      []byte
	pagesSeen atomic.Int64
	shared    *os.File // memory of the destination; nil: pages come through its stream
}

// watch waits until the last non-zero page is in the memory file. All earlier pages have then arrived too, except
// perhaps one batch on the other connection.
func (g *largeGuest) watch() {
	last := len(g.ram) - 1
	for g.ram[last] == nil {
		last--
	}
	for page := make([]byte, stream.PageSize); !bytes.Equal(page, g.ram[last]); {
		time.Sleep(time.Millisecond)
		if _, err := g.shared.ReadAt(page, int64(last)*stream.PageSize); err != nil {
			return // the move's result has the reason
		}
	}
	g.took.Store(int64(time.Since(g.began)))
}

func (g *largeGuest) write(q *fakeQEMU, pipe *os.File) {
	defer g.clock()()
	g.began = time.Now()
	u32 := func(b []byte, n uint32) []byte { return binary.BigEndian.AppendUint32(b, n) }
	u64 := func(b []byte, n uint64) []byte { return binary.BigEndian.AppendUint64(b, n) }
	size := uint64(len(g.ram)) * stream.PageSize
	end := u32(append(u64(nil, 0x10), 0x7e), fakeSection)
	b := u32(append(u32(u32(nil, 0x5145564d), 3), 7), 4)
	b = append(append(b, "fake"...), 8, 0, 1, 0, 0)
	b = append(u32(append(b, 1), fakeSection), "\x03ram\x00\x00\x00\x00\x00\x00\x00\x04"...)
	b = append(u64(append(u64(b, size|4), "\x06pc.ram"...), size), end...)
	b = append(u32(append(b, 2), fakeSection), binary.BigEndian.AppendUint64(nil, 0|2)...)
	b = append(b, "\x06pc.ram\x00"...) // page 0 is zero, and names the block
	fd := int(pipe.Fd())
	vectors := [][]byte{b}
	for i, p := range g.ram {
		if p == nil {
			last := len(vectors) - 1
			vectors[last] = append(u64(vectors[last], uint64(i)*stream.PageSize|0x22), 0)
		} else {
			last := len(vectors) - 1
			vectors[last] = u64(vectors[last], uint64(i)*stream.PageSize|0x28)
			vectors = append(vectors, p, nil)
		}
		if len(vectors) >= 63 || len(vectors[len(vectors)-1]) > 32<<10 {
			writeAll(fd, vectors)
			vectors = [][]byte{nil}
		}
	}
	last := len(vectors) - 1
	vectors[last] = append(vectors[last], end...)
	writeAll(fd, vectors)
	empty := append(u32([]byte{2}, fakeSection), end...)
	for q.running() { // like QEMU, keep scanning until the reader applies backpressure
		writeAll(fd, [][]byte{empty})
		time.Sleep(time.Millisecond)
	}
	q.big.Lock()
	writeAll(fd, [][]byte{append(u32([]byte{3}, fakeSection), end...), g.tail, []byte("\x00\x06\x00\x00\x00\x02{}")})
	q.big.Unlock()
	if m, err := stream.ReadReturn(pipe); err == nil && m.Type != stream.ReturnShut {
		_, _ = stream.ReadReturn(pipe) // PONG came before
	}
	q.ended("completed")
}

func (q *fakeQEMU) running() bool {
	status, _ := q.is()
	return status == "running"
}

// take preallocates the destination's memory. Its CPU time is counted separately, because QEMU does this work.
func (g *largeGuest) take(memory *os.File) error {
	defer g.clock()()
	return memorytest.Populate(memory)
}

func writeAll(fd int, vectors [][]byte) {
	for len(vectors) > 0 {
		n, err := unix.Writev(fd, vectors)
		if err != nil {
			return // the move was aborted; its result has the reason
		}
		for len(vectors) > 0 && n >= len(vectors[0]) {
			n -= len(vectors[0])
			vectors = vectors[1:]
		}
		if len(vectors) > 0 {
			vectors[0] = vectors[0][n:]
		}
	}
}

func (g *largeGuest) read(q *fakeQEMU, pipe *os.File) {
	defer g.clock()()
	if g.shared != nil {
		go g.watch()
	}
	r := stream.NewReader(pipe, 256<<10)
	for {
		record, err := r.Next()
		if err != nil {
			q.ended("failed")
			return
		}
		if record.Kind == stream.Page && g.pagesSeen.Add(1) == int64(len(g.ram)) {
			g.took.Store(int64(time.Since(g.began)))
		}
		if record.Last {
			break
		}
	}
	if _, err := r.Tail(); err != nil {
		q.ended("failed")
		return
	}
	q.ended("completed")
	_, _ = io.Copy(io.Discard, pipe)
}

// clock adds the calling thread's CPU time to g.cpu until the returned function is called.
func (g *largeGuest) clock() func() {
	runtime.LockOSThread()
	before := cpu(unix.RUSAGE_THREAD)
	return func() {
		g.cpu.Add(int64(cpu(unix.RUSAGE_THREAD) - before))
		runtime.UnlockOSThread()
	}
}

func cpu(who int) time.Duration {
	var u unix.Rusage
	_ = unix.Getrusage(who, &u) // cannot fail for the two constants used
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkMigrator moves an idle guest of 512 MiB over loopback, with both sides in one process. MB/s is the rate at
// which guest RAM gets from the source's QEMU to the destination's. The CPU time covers both sides but not the fake
// QEMUs. The destination's memory is a shared file, as in production, except in the "stream" case.
func BenchmarkMigrator(b *testing.B) {
	const pages = 512 << 20 / stream.PageSize
	// The fake QEMUs block in system calls, and occupy a slot in Go's scheduler until the runtime notices. Raise
	// GOMAXPROCS, so that the move can still use all cores.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(runtime.NumCPU() + 2))
	for _, c := range []struct {
		policy  string
		nonZero float64
		how     string
	}{{"precopy", 0.21, "shared"}, {"bumpless", 0.21, "shared"}, {"precopy", 1, "shared"}, {"bumpless", 1, "shared"},
		{"precopy", 1, "stream"}} {
		ram := guestRAM(b, pages, c.nonZero)
		ram[0] = nil
		b.Run(fmt.Sprintf("%s/%.0f%%used/%s", c.policy, 100*c.nonZero, c.how), func(b *testing.B) {
			var took, used time.Duration
			var wire, content int64
			for _, p := range ram {
				content += int64(len(p))
			}
			for b.Loop() {
				g := &largeGuest{ram: ram, tail: make([]byte, 170<<10)}
				if c.how == "shared" {
					g.shared = memorytest.Shared(b, pages*stream.PageSize)
				}
				m := newBench(b)
				m.measured = true
				m.src.write, m.dst.read, m.dst.take, m.dst.shared = g.write, g.read, g.take, g.shared
				m.lans = func(a string) []string { return []string{a} }
				m.source.Policy, m.source.RAMBytes, m.destination.RAMBytes = c.policy, 1<<30, 1<<30
				before := cpu(unix.RUSAGE_SELF)
				m.begin()
				r, d := m.result(0), m.result(1)
				if r.Outcome != migratorapi.Moved || d.Outcome != migratorapi.Moved || !r.DigestEqual {
					b.Fatalf("%+v, %+v; want moved", r, d)
				}
				used += cpu(unix.RUSAGE_SELF) - before - time.Duration(g.cpu.Load())
				if g.shared != nil {
					must(b, g.shared.Close())
				}
				took += time.Duration(g.took.Load())
				wire += r.LinkBytes
			}
			gib := float64(b.N) * pages * stream.PageSize / (1 << 30)
			b.ReportMetric(gib*(1<<30)/1e6/took.Seconds(), "MB/s-RAM")
			b.ReportMetric(used.Seconds()/gib, "cpu-s/GiB")
			b.ReportMetric(float64(wire)/float64(int64(b.N)*content), "wire/content")
		})
	}
}
