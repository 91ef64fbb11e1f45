package send

import (
	"encoding/binary"
	"testing"
	"time"
)

func TestLagUsesSlowestConnection(t *testing.T) {
	const ms = time.Millisecond
	zero := time.Now()
	pong := func(connection uint64) []byte { return binary.BigEndian.AppendUint64(nil, connection) }
	l := newLag(2)
	if got := l.now(zero); got != 0 {
		t.Errorf("before any PING: %v; want 0", got)
	}
	l.waiting[0], l.waiting[1] = zero, zero
	must(t, l.pong(pong(0), zero.Add(30*ms)))
	if got := l.now(zero.Add(40 * ms)); got != 40*ms {
		t.Errorf("with a PING unanswered for 40 ms: %v; want 40 ms", got)
	}
	must(t, l.pong(pong(1), zero.Add(50*ms)))
	if got := l.now(zero.Add(time.Second)); got != 50*ms {
		t.Errorf("with answers after 30 and 50 ms: %v; want 50 ms", got)
	}
	for name, body := range map[string][]byte{"unasked": pong(0), "of no connection": pong(2), "short": {1}} {
		if l.pong(body, zero) == nil {
			t.Errorf("pong() accepted a PONG that is %s", name)
		}
	}
	if l.answeredSince(zero) || !l.answeredSince(zero.Add(-ms)) {
		t.Error("answeredSince() must be true only for times before both PINGs were sent")
	}
	if got := (*lag)(nil).now(zero); got != 0 {
		t.Errorf("lag of a destination without PING = %v; want 0", got)
	}
}
