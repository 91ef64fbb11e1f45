package fence

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// server is a fake chassis whose power control can misbehave in several ways.
type server struct {
	mu     sync.Mutex
	on     bool
	ignore bool          // acknowledge commands but do nothing
	slow   time.Duration // delay until a command takes effect
	err    error         // returned for every command
	calls  int           // number of commands received
}

func (c *server) PowerOn() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.on
}

func (c *server) set(on bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.on = on
}

func (c *server) Switch(on bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls++
	switch {
	case c.err != nil:
		return c.err
	case c.ignore:
	case c.slow > 0:
		time.AfterFunc(c.slow, func() { c.set(on) })
	default:
		c.on = on
	}
	return nil
}

func passwordFile(t *testing.T, password string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(path, []byte(password+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func within(t *testing.T, limit time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	return ctx
}

// device opens a fence device and backdates its session, because readings of "off" are distrusted in a new session.
func device(t *testing.T, c Config) Device {
	t.Helper()
	d, err := Open(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Close)
	if _, err := d.Power(within(t, 5*time.Second)); err != nil && !errors.Is(err, errSettling) {
		t.Fatal(err)
	}
	age(d)
	return d
}

// age backdates a fence device's session by more than settleTime, so that its readings of "off" are trusted.
func age(d Device) {
	switch d := d.(type) {
	case *ipmi:
		d.opened = d.opened.Add(-settleTime)
	case *redfishBMC:
		d.opened = d.opened.Add(-settleTime)
	}
}

func sure() error { return nil }

// testTurnOff checks TurnOff on one kind of device against each BMC misbehaviour.
func testTurnOff(t *testing.T, open func(t *testing.T, c *server) Device) {
	tests := []struct {
		name     string
		server   *server
		was      Power
		off      bool
		commands int
	}{
		{"on", &server{on: true}, On, true, 1},
		{"off already", &server{}, Off, true, 0},
		{"replies OK before the power is off", &server{on: true, slow: 300 * time.Millisecond}, On, true, 1},
		{"replies OK and does nothing", &server{on: true, ignore: true}, On, false, 1},
		{"refuses", &server{on: true, err: errors.New("no")}, On, false, 1},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := tt.server
			d := open(t, c)
			was, err := TurnOff(within(t, 3*time.Second), d, sure)
			if was != tt.was || (err == nil) != tt.off {
				t.Errorf("TurnOff() = %s, %v; want %s, off %v", was, err, tt.was, tt.off)
			}
			if tt.off == c.PowerOn() {
				t.Errorf("the server is on: %v", c.PowerOn())
			}
			if c.calls != tt.commands {
				t.Errorf("%d commands; want %d", c.calls, tt.commands)
			}
		})
	}
}

func TestTurnOffRechecksFirst(t *testing.T) {
	s := &server{on: true}
	was, err := TurnOff(within(t, 3*time.Second), ipmiOf(t, s), func() error { return errors.New("it is back") })
	wantError(t, err, "it is back")
	if was != Unknown || s.calls != 0 || !s.PowerOn() {
		t.Errorf("TurnOff() = %s after %d commands; want none", was, s.calls)
	}
}

func testTurnOn(t *testing.T, open func(t *testing.T, c *server) Device) {
	c := &server{slow: 200 * time.Millisecond}
	if err := TurnOn(within(t, 3*time.Second), open(t, c)); err != nil || !c.PowerOn() {
		t.Errorf("TurnOn() = %v, and the server is on: %v", err, c.PowerOn())
	}
}

// A BMC that has just started may report "off" for a running server.
func testYoungSession(t *testing.T, d Device) {
	p, err := d.Power(within(t, 3*time.Second))
	if p != Unknown || !errors.Is(err, errSettling) {
		t.Errorf("Power() in a new session = %s, %v; want it unknown", p, err)
	}
	unexpected := func() error { t.Error("TurnOff is about to send a power-off command"); return nil }
	if was, err := TurnOff(within(t, 3*time.Second), d, unexpected); was != Unknown || err == nil {
		t.Errorf("TurnOff() in a new session = %s, %v; want unknown and an error", was, err)
	}
	age(d)
	if p, err = d.Power(within(t, 3*time.Second)); p != Off {
		t.Errorf("Power() in an old session = %s, %v; want off", p, err)
	}
}

func wantError(t *testing.T, err error, words ...string) {
	t.Helper()
	if err == nil {
		t.Fatalf("no error; want one with %q", words)
	}
	for _, w := range words {
		if !strings.Contains(err.Error(), w) {
			t.Errorf("error %q does not contain %q", err, w)
		}
	}
}

func TestOpenRejectsBadConfig(t *testing.T) {
	for _, tt := range []struct {
		config Config
		want   string
	}{
		{Config{Host: "a", Kind: "telepathy"}, "telepathy"},
		{Config{Host: "a", Kind: KindIPMI, Address: "10.0.0.1:0"}, "port"},
		{Config{Host: "a", Kind: KindIPMI, Address: "10.0.0.1", User: strings.Repeat("u", 17)}, "17 bytes"},
		{Config{Host: "a", Kind: KindRedfish, Address: "10.0.0.1:x"}, "port"},
	} {
		_, err := Open(tt.config)
		wantError(t, err, "host a", tt.want)
	}
}
