package fence

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/watchdog/fence/fakebmc"
)

// freePort returns a loopback address with a UDP port that is currently unused.
func freePort(t *testing.T) string {
	t.Helper()
	c, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	return c.LocalAddr().String()
}

func ipmiConfig(t *testing.T, address string) Config {
	return Config{
		Host:         "host-b",
		Kind:         KindIPMI,
		Address:      address,
		User:         fakebmc.User,
		PasswordFile: passwordFile(t, fakebmc.Password),
	}
}

func serveIPMI(t *testing.T, address string, c *server) *fakebmc.BMC {
	t.Helper()
	b, err := fakebmc.Listen(address, c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	return b
}

func ipmiOf(t *testing.T, c *server) Device {
	address := freePort(t)
	serveIPMI(t, address, c)
	return device(t, ipmiConfig(t, address))
}

func TestIPMITurnOff(t *testing.T) { testTurnOff(t, ipmiOf) }
func TestIPMITurnOn(t *testing.T)  { testTurnOn(t, ipmiOf) }

func TestIPMIDistrustsEarlyOff(t *testing.T) {
	address := freePort(t)
	serveIPMI(t, address, &server{})
	d, err := Open(ipmiConfig(t, address))
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	testYoungSession(t, d)
}

// A restart of the BMC ends its sessions. The next call must open a new session.
func TestIPMIReopensSession(t *testing.T) {
	address, c := freePort(t), &server{on: true}
	b := serveIPMI(t, address, c)
	d := device(t, ipmiConfig(t, address))
	b.Close()
	_, err := d.Power(within(t, 4*time.Second))
	wantError(t, err, address, "does not answer", "mains")
	serveIPMI(t, address, c)
	if p, err := d.Power(within(t, 4*time.Second)); p != On {
		t.Errorf("Power() after the BMC's restart = %s, %v; want on", p, err)
	}
}

func TestIPMIWrongCredentials(t *testing.T) {
	address := freePort(t)
	serveIPMI(t, address, &server{on: true})
	for name, change := range map[string]func(*Config){
		"password": func(c *Config) { c.PasswordFile = passwordFile(t, "guess") },
		"user":     func(c *Config) { c.User = "unknown" },
	} {
		t.Run(name, func(t *testing.T) {
			c := ipmiConfig(t, address)
			change(&c)
			d, err := Open(c)
			if err != nil {
				t.Fatal(err)
			}
			defer d.Close()
			p, err := d.Power(within(t, 5*time.Second))
			if p != Unknown {
				t.Errorf("Power() = %s; want unknown", p)
			}
			wantError(t, err, "refuses user", c.User)
		})
	}
}

func TestIPMIHonorsContext(t *testing.T) {
	c, err := net.ListenPacket("udp", "127.0.0.1:0") // never replies
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	d, err := Open(ipmiConfig(t, c.LocalAddr().String()))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if p, err := d.Power(ctx); p != Unknown || err == nil {
		t.Errorf("Power() = %s, %v; want an error", p, err)
	}
	if err := c.SetReadDeadline(time.Now().Add(200 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, _, err := c.ReadFrom(make([]byte, 1024)); err != nil {
			return
		}
	}
	t.Error("Power() repeated its request after its context had ended")
}

// OpenIPMI's simulator implements the standard independently of the client library. It does not answer the query for
// supported cipher suites.
func TestIPMIAgainstOpenIPMI(t *testing.T) {
	dir := t.TempDir()
	power := filepath.Join(dir, "power")
	address := startOpenIPMI(t, dir, power,
		"mc_setbmc 0x20\nmc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02\nmc_enable 0x20\n")
	d := device(t, ipmiConfig(t, address))
	began := time.Now()
	was, err := TurnOff(within(t, 5*time.Second), d, sure)
	if was != On || err != nil {
		t.Errorf("TurnOff() = %s, %v; want it on before, and off", was, err)
	}
	t.Logf("on, off and read back in %v", time.Since(began))
	if b, _ := os.ReadFile(power); strings.TrimSpace(string(b)) != "0" {
		t.Errorf("the simulator's chassis has power %q; want 0", b)
	}
	if err := TurnOn(within(t, 5*time.Second), d); err != nil {
		t.Error(err)
	}
}

// startOpenIPMI runs ipmi_sim and returns its address. The file power holds the chassis's power state, and board
// holds the simulator commands that define the BMC.
func startOpenIPMI(t *testing.T, dir, power, board string) string {
	t.Helper()
	write := func(name string, mode os.FileMode, format string, args ...any) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(fmt.Sprintf(format, args...)), mode); err != nil {
			t.Fatal(err)
		}
		return path
	}
	write("power", 0o600, "1")
	script := write("chassis", 0o700, `#!/bin/sh
shift
case "$1" in
get) shift; for p; do [ "$p" = power ] || exit 1; echo "power:$(cat %s)"; done;;
set) shift; while [ $# -gt 1 ]; do [ "$1" = power ] && echo "$2" >%s; shift 2; done;;
esac
exit 0
`, power, power)
	address := freePort(t)
	host, port, _ := net.SplitHostPort(address)
	lan := write("lan.conf", 0o600, `name "fence"
set_working_mc 0x20
  startlan 1
    addr %s %s
    priv_limit admin
    allowed_auths_admin md5
    guid a123456789abcdefa123456789abcdef
  endlan
  chassis_control "%s 0x20"
  user 2 true "%s" "%s" admin 10 md5
`, host, port, script, fakebmc.User, fakebmc.Password)
	commands := write("commands", 0o600, "%s", board)
	sim := exec.Command("ipmi_sim", "-c", lan, "-f", commands, "-s", dir, "-n")
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	sim.Stdout, sim.Stderr = log, log
	if err := sim.Start(); err != nil {
		t.Fatalf("%v: run `make deps`", err)
	}
	t.Cleanup(func() {
		_ = sim.Process.Kill()
		_ = sim.Wait()
		if t.Failed() {
			b, _ := os.ReadFile(log.Name())
			t.Logf("ipmi_sim: %s", b)
		}
	})
	waitForPort(t, address)
	return address
}

// waitForPort waits until a process has bound the UDP port.
func waitForPort(t *testing.T, address string) {
	t.Helper()
	for range 100 {
		c, err := net.ListenPacket("udp", address)
		if err != nil {
			return
		}
		c.Close()
		time.Sleep(20 * time.Millisecond)
	}
	t.Fatalf("no process listens on %s", address)
}
