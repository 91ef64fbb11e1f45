package system

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/config"
)

// TestFirewall attacks the rules from a second network namespace, over a LAN and over the station bus.
func TestFirewall(t *testing.T) {
	const inside = "BUMPLESS_TEST_IN_NAMESPACE"
	if os.Getenv(inside) == "" {
		cmd := exec.Command("/proc/self/exe", "-test.run=^TestFirewall$")
		cmd.Env = append(os.Environ(), inside+"=1", "PATH="+os.Getenv("PATH")+":/usr/sbin")
		cmd.SysProcAttr = &syscall.SysProcAttr{
			Cloneflags:  syscall.CLONE_NEWNET | syscall.CLONE_NEWNS | syscall.CLONE_NEWUSER,
			UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
			GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
		}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	// An appliance has neither /etc/protocols nor /etc/services, in which nft looks names up.
	must(unix.Mount("tmpfs", "/etc", "tmpfs", 0, ""))
	// This thread is the other machines. All other threads are the host.
	runtime.LockOSThread()
	must(unix.Unshare(unix.CLONE_NEWNET))
	others := unix.Gettid()
	onHost := func(do func() error) {
		t.Helper()
		done := make(chan error)
		go func() { done <- do() }()
		must(<-done)
	}
	const raft, api, other = 7001, 7002, 9000
	onHost(func() error {
		for _, port := range []int{raft, api, other} {
			l, err := net.Listen("tcp", fmt.Sprint(":", port))
			if err != nil {
				return err
			}
			t.Cleanup(func() { l.Close() })
		}
		return command(fmt.Sprintf(`link add lan-a up type veth peer name lan netns %[1]d
			link add br-bus up type veth peer name bus netns %[1]d
			address add 10.1.0.1/24 dev lan-a
			address add 10.3.0.1/24 dev br-bus
			`, others), "ip", "-batch", "-")
	})
	const peer, stranger, busPeer, guest = "10.1.0.2", "10.1.0.99", "10.3.0.2", "10.3.0.99"
	must(command(`link set lan up
		link set bus up
		address add 10.1.0.2/24 dev lan
		address add 10.1.0.99/24 dev lan
		address add 10.3.0.2/24 dev bus
		address add 10.3.0.99/24 dev bus
		route add 10.1.0.1 via 10.3.0.1 table 1
		rule add from 10.3.0.99 table 1
		`, "ip", "-batch", "-"))
	reaches := func(from, to string, port int, want bool) {
		t.Helper()
		d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}, Timeout: 200 * time.Millisecond}
		if want {
			d.Timeout = time.Minute
		}
		c, err := d.Dial("tcp", fmt.Sprint(to, ":", port))
		if err == nil {
			c.Close()
		}
		if (err == nil) != want {
			t.Errorf("connection from %s to %s, port %d: error %v; want success %v", from, to, port, err, want)
		}
	}
	reaches(guest, "10.1.0.1", api, true) // Linux accepts a packet for any of its addresses on any port

	self := config.Host{Name: "a", LanA: "10.1.0.1", BusAddress: "10.3.0.1", APIPort: api}
	site := config.Site{Hosts: []config.Host{self, {Name: "b", LanA: peer, LanB: "fd00::2", BusAddress: busPeer}}}
	onHost(func() error { return setFirewall(firewallRules(config.Site{}, config.Host{})) })
	reaches(stranger, "10.1.0.1", api, true)
	reaches(guest, "10.1.0.1", api, false)

	onHost(func() error { return setFirewall(firewallRules(site, self)) })
	reaches(stranger, "10.1.0.1", api, true)
	reaches(stranger, "10.1.0.1", raft, true)
	reaches(stranger, "10.1.0.1", other, false)
	reaches(peer, "10.1.0.1", other, true)
	reaches(busPeer, "10.3.0.1", raft, true)
	reaches(guest, "10.3.0.1", raft, false)
	reaches(guest, "10.1.0.1", api, false)

	server, err := net.Listen("tcp", stranger+":6514")
	must(err)
	defer server.Close()
	onHost(func() error { // the host's own connections get their answers
		c, err := net.DialTimeout("tcp", server.Addr().String(), time.Minute)
		if err == nil {
			c.Close()
		}
		return err
	})

	onHost(func() error {
		if setFirewall("no rules") == nil {
			return fmt.Errorf("setFirewall accepts invalid rules")
		}
		return nil
	})
	reaches(stranger, "10.1.0.1", other, true)
}
