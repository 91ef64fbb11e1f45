package fence

import (
	"net"
	"sync/atomic"
	"testing"
	"time"

	"bumpless/watchdog/fence/rmcp"
)

// plainOff returns a forged Get Chassis Status response that reports "off". It has no session, encryption or
// integrity code (IPMI 2.0, 13.6 and 28.2).
func plainOff(sequence byte) []byte {
	message := []byte{0x81, 0x01 << 2, 0, 0x20, sequence << 2, 0x01, 0, 0, 0, 0, 0}
	return append([]byte{6, 0, 0xff, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0, byte(len(message))}, message...)
}

// intercept starts a proxy in front of a BMC, and returns its address. For each request, the proxy sends what reply
// returns. reply can call forward to get the BMC's own reply.
func intercept(t *testing.T, bmc string, reply func(forward func() []byte) [][]byte) string {
	between, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { between.Close() })
	onward, err := net.Dial("udp", bmc)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { onward.Close() })
	go func() {
		for b := make([]byte, 1500); ; {
			n, from, err := between.ReadFrom(b)
			if err != nil {
				return
			}
			// A datagram that cannot be sent or received is lost, as on a network.
			for _, a := range reply(func() []byte {
				_, _ = onward.Write(b[:n])
				_ = onward.SetReadDeadline(time.Now().Add(rmcp.Timeout))
				n, _ := onward.Read(b)
				return b[:n]
			}) {
				_, _ = between.WriteTo(a, from)
			}
		}
	}()
	return between.LocalAddr().String()
}

// inFrontOf puts a man in the middle, who lacks the password, in front of the BMC of a running server. It forwards all
// packets until the test stores forged responses in the returned pointer.
func inFrontOf(t *testing.T) (Device, *atomic.Pointer[[][]byte]) {
	bmc := freePort(t)
	serveIPMI(t, bmc, &server{on: true})
	var own atomic.Pointer[[][]byte]
	d := device(t, ipmiConfig(t, intercept(t, bmc, func(forward func() []byte) [][]byte {
		if answers := own.Load(); answers != nil {
			return *answers
		}
		return [][]byte{forward()}
	})))
	if power, err := d.Power(within(t, 5*time.Second)); power != On {
		t.Fatalf("the BMC reads %s, %v; want on", power, err)
	}
	return d, &own
}

func TestIPMIIgnoresForgedReplies(t *testing.T) {
	d, own := inFrontOf(t)
	var answers [][]byte
	for sequence := range byte(64) { // the request is encrypted, so try every sequence number
		answers = append(answers, plainOff(sequence))
	}
	own.Store(&answers)
	if power, err := d.Power(within(t, 5*time.Second)); power == Off {
		t.Errorf("a forged response makes a running server read %s, %v", power, err)
	}
}

// The response is marked as encrypted, but its length is not a multiple of the block size. Corruption can cause this
// too.
func TestIPMIIgnoresDamagedReplies(t *testing.T) {
	d, own := inFrontOf(t)
	own.Store(&[][]byte{append([]byte{6, 0, 0xff, 7, 6, 0x80, 0, 0, 0, 0, 0, 0, 0, 0, 17, 0}, make([]byte, 17)...)})
	if power, err := d.Power(within(t, 5*time.Second)); power != Unknown || err == nil {
		t.Errorf("Power() = %s, %v; want an error", power, err)
	}
}
