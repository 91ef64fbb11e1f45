package storage

import (
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/testbed/e2e"
	"bumpless/migrate/qmp"
)

// The benchmark's disk, and how often it repeats each measurement.
const (
	benchSizeMiB, benchDataMiB = 20 << 10, 4 << 10
	benchRounds                = 3
)

// The benchmark `make bench ONLY=storage`. The guest has no system, so its memory adds almost nothing to a move.
func TestE2ELongWhatReplicationCosts(t *testing.T) {
	if !e2e.SpeedChecks {
		t.Skip("this benchmark writes 8 GiB; run `make bench ONLY=storage`")
	}
	b := &bench{diskLab: newDiskLab(t, nil), here: hostA, there: hostB, random: rand.New(rand.NewPCG(1, 1))}
	defer func() { t.Logf("results, as median [minimum, maximum]:\n%s", strings.Join(b.results, "\n")) }()
	b.randomImage(labDisk, benchSizeMiB, benchDataMiB)
	b.measure("first copy", 1, 0, func() {
		b.do(hostA, "guest", "add", b.file(labGuest("vm", labLocal(benchSizeMiB, true))))
	})
	b.latency()
	for _, kib := range []int{4, 64} {
		const changedMiB = 16
		b.measure(fmt.Sprintf("10 s of outage, %d MiB changed in scattered blocks of %d KiB", changedMiB, kib),
			benchRounds, 2*changedMiB, func() { b.outage(changedMiB<<10/kib, kib<<10) })
	}
	b.measure("move to the replica", benchRounds, benchDataMiB/100.0, func() {
		b.do(b.here, "guest", "move", "vm", b.there)
		b.here, b.there = b.there, b.here
	})
	b.measure("restart --now", 1, 0, func() { b.do(b.here, "guest", "restart", "vm", "--now") })
	b.do(b.here, "guest", "stop", "vm", "--now")
	b.tool("qemu-img", "compare", "-U", "-f", "raw", "-F", "raw", b.on(hostA, labDisk), b.on(hostB, labDisk))
}

type bench struct {
	*diskLab
	here, there string // the servers of the guest and of its replica
	random      *rand.Rand
	results     []string
}

// randomImage creates a sparse image on host-a whose first dataMiB cannot be compressed.
func (b *bench) randomImage(path string, sizeMiB, dataMiB int64) {
	f, err := os.Create(b.on(hostA, path))
	must(b.t, err)
	defer f.Close()
	source := rand.NewChaCha8([32]byte{})
	for range dataMiB / 16 { // sync often, because a long write-back would delay the hosts' Raft logs
		_, err = io.CopyN(f, source, 16<<20)
		must(b.t, err)
		must(b.t, f.Sync())
	}
	must(b.t, f.Truncate(sizeMiB<<20))
}

// lanMiB returns what both servers have sent, as the switches count it. It includes Raft and all headers.
func (b *bench) lanMiB() (mib float64) {
	for _, host := range []string{hostA, hostB} {
		n, err := b.Bed.LinkBytes(host)
		must(b.t, err)
		mib += float64(n) / (1 << 20)
	}
	return mib
}

// measure records the traffic and the time from the call of do until the replica is in sync. Unless goalMiB is 0, the
// test fails if a round sends more.
func (b *bench) measure(what string, rounds int, goalMiB float64, do func()) {
	var mib, seconds []float64
	for range rounds {
		began, before := time.Now(), b.lanMiB()
		do()
		if g, ok := b.becomes(b.here, "vm", 15*time.Minute, labInSync); !ok {
			b.t.Fatalf("%s: the replica is not in sync: %+v", what, g)
		}
		seconds = append(seconds, time.Since(began).Seconds())
		time.Sleep(3 * time.Second) // count a copy that starts late, too
		mib = append(mib, b.lanMiB()-before)
	}
	b.results = append(b.results, fmt.Sprintf("%s: %s MiB sent, in sync after %s s", what, spread(mib), spread(seconds)))
	if most := slices.Max(mib); goalMiB > 0 && most > goalMiB {
		b.t.Errorf("%s: %.1f MiB sent; want at most %.1f MiB", what, most, goalMiB)
	}
}

// outage separates the replica's server from both LANs for 10 s, while the guest changes blocks of the given size.
func (b *bench) outage(blocks, size int) {
	must(b.t, e2e.BothLANs(b.there, b.Bed.Stall))
	end := time.Now().Add(10 * time.Second)
	b.writeTimes("vm", blocks, 64, size, benchDataMiB)
	b.await(b.here, "vm", "has a stale replica", labOld)
	time.Sleep(time.Until(end))
	must(b.t, e2e.BothLANs(b.there, b.Bed.Heal))
}

// latency compares single writes of 4 KiB, each with a flush, on the replicated disk and on a plain one.
func (b *bench) latency() {
	const dataMiB, plain = 256, labDir + "/plain.img"
	b.randomImage(plain, dataMiB, dataMiB)
	b.do(hostA, "guest", "add", b.file(labGuest("plain",
		fmt.Sprintf("{path: %s, kind: local, size_mib: %d, replicate: false}", plain, dataMiB))))
	b.await(hostA, "plain", "runs", labRuns)
	medians, tails := map[string][]float64{}, map[string][]float64{}
	for range 5 {
		for _, name := range []string{"plain", "vm"} {
			ms := slices.Sorted(slices.Values(b.writeTimes(name, 500, 1, 4<<10, dataMiB)))
			medians[name], tails[name] = append(medians[name], ms[len(ms)/2]), append(tails[name], ms[len(ms)*99/100])
		}
	}
	for _, name := range []string{"plain", "vm"} {
		b.results = append(b.results, fmt.Sprintf("flushed write of 4 KiB, guest %s: %s ms; 99th percentile %s ms",
			name, spread(medians[name]), spread(tails[name])))
	}
	b.do(hostA, "guest", "stop", "plain", "--now")
}

// writeTimes writes n different blocks at random places in the first dataMiB of a guest's disk, atOnce at a time.
// It returns the milliseconds that each write took, as QEMU measures them.
func (b *bench) writeTimes(name string, n, atOnce, size, dataMiB int) (ms []float64) {
	dir := b.instanceDir(b.here, name)
	q, err := qmp.Dial(within(b.t), filepath.Join(dir, "move.sock"))
	must(b.t, err)
	defer q.Close()
	log, err := os.Open(filepath.Join(dir, "qemu.log"))
	must(b.t, err)
	defer log.Close()
	_, err = log.Seek(0, io.SeekEnd)
	must(b.t, err)
	ctx, unread := within(b.t), ""
	for i, block := range b.random.Perm(dataMiB << 20 / size)[:n] {
		command := fmt.Sprintf("aio_write -C -f -P %d %d %d", 1+b.random.IntN(255), block*size, size)
		must(b.t, q.Execute(ctx, "human-monitor-command", labIO(command), nil))
		for ((i+1)%atOnce == 0 || i+1 == n) && len(ms) <= i {
			time.Sleep(2 * time.Millisecond)
			more, err := io.ReadAll(log)
			must(b.t, cmp.Or(err, ctx.Err()))
			lines := strings.Split(unread+string(more), "\n")
			lines, unread = lines[:len(lines)-1], lines[len(lines)-1]
			for _, line := range lines { // bytes, operations, time, bytes per second, operations per second
				perS, err := strconv.ParseFloat(line[strings.LastIndexByte(line, ',')+1:], 64)
				if err != nil {
					b.t.Fatalf("QEMU answers a write with %q", line)
				}
				ms = append(ms, 1000/perS)
			}
		}
	}
	return ms
}

// spread formats the median, the minimum and the maximum.
func spread(values []float64) string {
	v := slices.Sorted(slices.Values(values))
	return fmt.Sprintf("%.2f [%.2f, %.2f]", v[len(v)/2], v[0], v[len(v)-1])
}
