package qemu

import (
	"net"
	"testing"
	"time"

	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/protection"
	"bumpless/migrate/bandwidth"
	"bumpless/migrate/migratorapi"
)

// serviceLink is the rate of the LAN in these tests, in Mbit/s. The link has a 20 ms FIFO queue. serviceReserve is the
// part of that rate that a move must leave free for GOOSE and Sampled Values traffic, which uses 5 Mbit/s.
const (
	serviceLink    = 200
	serviceReserve = 10
)

// serviceRig is a rig whose migrators run on test-bed hosts and connect over LAN A.
type serviceRig struct {
	*rig
	bed *Bed
}

func newServiceRig(t *testing.T) *serviceRig {
	t.Helper()
	r := &serviceRig{
		rig: newRig(t, 1000, protection.Region{Name: "hot", MiB: 2, PagesPerS: 500, WriteBytes: protection.PageSize},
			protection.Region{Name: "cold", MiB: 48, PagesPerS: 300, WriteBytes: 64}),
	}
	r.bed = newBed(t, Options{Hosts: []string{srcHost, dstHost}, LinkBitsPerS: serviceLink * 1e6})
	for _, name := range []string{srcHost, dstHost} {
		// Use Reno, which every kernel has. Like CUBIC on such a short path, it fills queues. BBR does not.
		_, err := r.bed.Host(name).Exec(within(t), "sh", "-c", "echo reno > /proc/sys/net/ipv4/tcp_congestion_control")
		must(t, err)
	}
	r.enter = func(role string, start func() error) error {
		host := r.at
		if role == "destination" {
			host = other(host)
		}
		return r.bed.Host(host).InNetwork(start)
	}
	return r
}

// served holds the loss and latency of the Sampled Values and GOOSE streams that share the LAN with a move.
type served struct{ samples, states Crossing }

// serve sends GOOSE and Sampled Values streams from the guest's host to the other host while f runs, and measures their
// loss and latency.
func (r *serviceRig) serve(what string, f func()) (s served) {
	r.t.Helper()
	service, err := NewService(r.bed.Host(r.at), r.bed.Host(other(r.at)), LANA)
	must(r.t, err)
	r.t.Cleanup(func() { service.Close() })
	time.Sleep(time.Second) // let MAC tables and caches warm up
	from := time.Now()
	f()
	to := time.Now()
	must(r.t, service.Close())
	s.samples, s.states = service.Between(from, to)
	r.t.Logf("%s: SV %v", what, s.samples)
	r.t.Logf("%s: GOOSE %v", what, s.states)
	return s
}

// moveOver moves the guest over LAN A. It returns the result and the bandwidth, in Mbit/s, that the move left free for
// other traffic during its last pass over the memory. With a link capacity of 0, the move reserves no bandwidth.
func (r *serviceRig) moveOver(policy string, capacity int) (result *migratorapi.Result, keptMbit float64) {
	r.t.Helper()
	for try := 1; try <= 3; try++ {
		m := r.begin(func(s *migratorapi.SourceConfig, d *migratorapi.DestinationConfig) {
			d.Listen = []string{Address(r.bed.Host(other(r.at)).Number, LANA) + ":0"}
			s.Policy, s.LANs = policy, []bandwidth.LAN{{CapacityMbitPerS: capacity, ReserveMbitPerS: serviceReserve}}
		})
		m.source.until("its end", func(e migratorapi.Event) bool {
			if e.Pass != nil {
				keptMbit = e.Pass.KeptBytesPerS * 8 / 1e6
			}
			return false
		})
		result, _ = m.settle()
		if result == nil || (result.Outcome != migratorapi.Moved && !missedItsDeadline(result)) {
			r.t.Fatalf("%s, capacity %d: result = %+v; want moved", policy, capacity, result)
		}
		r.t.Logf("%s, capacity %d, %.1f Mbit/s kept: %+v", policy, capacity, keptMbit, *result)
		if result.Outcome == migratorapi.Moved {
			return result, keptMbit
		}
	}
	r.t.Fatalf("%s, capacity %d: three moves were rolled back", policy, capacity)
	return nil, 0
}

// Limits on the delay that a move may add to GOOSE and Sampled Values frames on the same LAN. The LAN's queue holds 20
// ms. The test machine itself stalls for milliseconds, so the limits are relative to the sender's own gaps and to a
// measurement without a move.
const (
	onTheWay = 5 * time.Millisecond // extra transit time at the 99.9th percentile
	moreGap  = 10 * time.Millisecond
)

// leftAlone checks that the GOOSE and Sampled Values streams lost no frame and missed no sending period.
func (s served) leftAlone(t *testing.T, what string, quiet served) {
	t.Helper()
	for _, c := range []struct {
		stream       string
		moved, quiet Crossing
	}{{"SV", s.samples, quiet.samples}, {"GOOSE", s.states, quiet.states}} {
		if c.moved.Frames == 0 || c.moved.Lost != 0 {
			t.Errorf("%s: %s: %d of %d frames were lost; want none", what, c.stream, c.moved.Lost, c.moved.Frames)
		}
		if c.moved.P999 > c.quiet.P999+onTheWay {
			t.Errorf("%s: %s: 99.9 %% of the frames came through within %v, without a move %v; want at most %v more",
				what, c.stream, c.moved.P999, c.quiet.P999, onTheWay)
		}
		if limit := max(c.moved.LargestEnters, c.quiet.LargestGap) + moreGap; c.moved.LargestGap > limit {
			t.Errorf("%s: %s: largest gap %v, at the sender %v, without a move %v; want at most %v",
				what, c.stream, c.moved.LargestGap, c.moved.LargestEnters, c.quiet.LargestGap, limit)
		}
	}
}

// harmed reports whether GOOSE or Sampled Values frames were lost or delayed. Tests use it to prove that they can
// detect interference from a move.
func (s served) harmed() bool { return s.samples.Lost > 0 || s.samples.Median > moreGap }

func TestE2EAMoveLeavesTheServiceOnItsLinkAlone(t *testing.T) {
	r := newServiceRig(t)
	r.boot()
	quiet := r.serve("no move", func() { time.Sleep(4 * time.Second) })
	for _, policy := range []string{"bumpless", "precopy"} {
		what := policy + ", with a reserve"
		r.serve(what, func() { r.moveOver(policy, serviceLink) }).leftAlone(t, what, quiet)
	}
	if s := r.serve("precopy, no reserve", func() { r.moveOver("precopy", 0) }); !s.harmed() {
		t.Errorf("the service is unharmed even without a reserve (SV %v), so the test proves nothing", s.samples)
	}
}

// Other traffic on the LAN uses six times the bandwidth that is reserved for it. The migrator must measure
// that traffic and leave enough bandwidth for it.
func TestE2EAServiceLargerThanItsReserveIsLeftAloneToo(t *testing.T) {
	r := newServiceRig(t)
	r.boot()
	const burden = 60 // Mbit/s
	stop := r.burden(burden)
	defer stop()
	quiet := r.serve("no move", func() { time.Sleep(3 * time.Second) })
	s := r.serve("bumpless", func() {
		if _, kept := r.moveOver("bumpless", serviceLink); kept < burden/2 || kept > 1.5*burden {
			t.Errorf("%.1f Mbit/s were kept; want about %d", kept, burden)
		}
	})
	s.leftAlone(t, "bumpless", quiet)
}

// burden sends UDP traffic at the given rate from the guest's host to the other host, until stop is called.
// It does not catch up after a delay, because that would cause a burst.
func (r *serviceRig) burden(mbitPerS int) (stop func()) {
	r.t.Helper()
	const size, period = 1250, 2 * time.Millisecond
	each := mbitPerS * 1e6 / 8 * int(period/time.Millisecond) / 1000 / size
	to := net.UDPAddr{IP: net.ParseIP(Address(r.bed.Host(other(r.at)).Number, LANA)), Port: 9}
	var sink, source *net.UDPConn
	must(r.t, r.bed.Host(other(r.at)).InNetwork(func() (err error) {
		sink, err = net.ListenUDP("udp", &to)
		return err
	}))
	must(r.t, r.bed.Host(r.at).InNetwork(func() (err error) { source, err = net.DialUDP("udp", nil, &to); return err }))
	done, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		ticker, b := time.NewTicker(period), make([]byte, size)
		defer ticker.Stop()
		for {
			select {
			case <-done:
				return
			case <-ticker.C:
			}
			for range each {
				_, _ = source.Write(b) // losses do not matter for background traffic
			}
		}
	}()
	return func() { close(done); <-ended; source.Close(); sink.Close() }
}
