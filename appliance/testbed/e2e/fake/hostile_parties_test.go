package fake

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

// A vendor delivers files that try to read a secret of the host, to run a program, or to exhaust the importer. An
// engineer adds each of them to a running site.
func TestE2ELongHostileImportReachesNoHostFile(t *testing.T) {
	c := newFakeCluster(t)
	c.settled()
	from, dir := time.Now(), c.Options().Dir
	const content = "the host's secret"
	secret := c.file("secret", content+strings.Repeat("\n", 1<<20-len(content)))
	for name, option := range map[string]string{
		"backed": "backing_fmt=raw,backing_file=" + secret,
		"split":  "data_file=" + filepath.Join(dir, "outside"),
	} {
		image := filepath.Join(dir, name+".qcow2")
		if out, err := exec.Command("qemu-img", "create", "-f", "qcow2", "-o", option, image,
			"1M").CombinedOutput(); err != nil {
			t.Fatal(err, string(out))
		}
	}
	honest := libvirtXMLOf(2, BusBridge)
	device := func(xml string) string { return strings.Replace(honest, "<devices>", "<devices>"+xml, 1) }
	disk := func(name string) string {
		return device(`<disk type="file" device="disk"><driver type="qcow2"/><source file="/vendor/` + name +
			`.qcow2"/><target dev="vda" bus="virtio"/></disk>`)
	}
	for _, tt := range []struct{ xml, want string }{
		{disk("backed"), "backing file"},
		{disk("split"), "external data"},
		{device(`<filesystem type="mount"><source dir="/"/><target dir="root"/></filesystem>`), "filesystem"},
		{strings.Replace(honest, "</domain>", `<commandline xmlns="http://libvirt.org/schemas/domain/qemu/1.0">`+
			`<arg value="-incoming"/><arg value="exec:touch `+dir+`/ran"/></commandline></domain>`, 1), "commandline"},
		{`<!DOCTYPE domain [<!ENTITY x SYSTEM "file://` + secret + `">]>` +
			strings.Replace(honest, "<devices>", "<title>&x;</title><devices>", 1), "entity"},
		{device(strings.Repeat("<a>", 100_000)), "vendor.xml"},
	} {
		out, err := c.cli(hostA, "guest", "add", c.file("vendor.xml", tt.xml))
		if out += fmt.Sprint(err); err == nil || !strings.Contains(out, tt.want) || strings.Contains(out, content) {
			t.Errorf("guest add = %.500s\nwant a refusal with %q, and without the secret", out, tt.want)
		}
	}
	if out := c.expect("prot1", hostA, "guest", "list"); strings.Contains(out, "prot2") {
		t.Errorf("guests = %s; want no hostile guest", out)
	}
	c.shell(hostA, "test ! -e "+dir+"/ran && ! grep -rqF \""+content+"\" "+DiskDir)
	c.undisturbed(1, from)
	c.expect("prot2", hostA, "guest", "add", c.file("vendor.xml", honest)) // only the hostile parts were refused
}

// A user without privileges has a shell on the server of a guest.
func TestE2ELongLocalUserGainsNothing(t *testing.T) {
	if ids, err := os.ReadFile("/proc/self/uid_map"); err != nil || strings.Fields(string(ids))[2] == "1" {
		t.Skip("a second user needs root")
	}
	c := newFakeCluster(t)
	c.settled()
	from := time.Now()
	const user, run, state = "setpriv --reuid 1234 --regid 1234 --clear-groups ", RunDir + "/bumpless", DiskDir + "/state"
	refused := func(command, want string) {
		t.Helper()
		out := c.shell(hostA, "if LC_ALL=C "+user+command+" 2>&1; then echo succeeded; fi")
		if strings.HasSuffix(out, "succeeded") || !strings.Contains(out, want) {
			t.Errorf("%s as a user = %s; want a failure with %q", command, out, want)
		}
	}
	c.shell(hostA, "touch /run/program; mount --bind "+c.Options().Binary+" /run/program; chmod 755 "+DiskDir+
		"; install -m 644 "+HostFile+" /run/readable.yaml")
	const stop = "/run/program --host-file /run/readable.yaml guest stop prot1 --force"
	for _, dir := range []string{run, state} {
		refused("ls "+dir, "Permission denied")
		refused("touch "+dir+"/forged", "Permission denied")
	}
	refused(stop, "root")

	// An administrator opens the directories and the socket by mistake.
	c.shell(hostA, "chmod 755 "+run+" "+state+"; chmod 666 "+run+"/*.sock")
	refused(stop, "not authenticated")
	if files := c.shell(hostA, user+"find "+run+" "+state+" -type f -readable 2>/dev/null || true"); files != "" {
		t.Errorf("the user can read %s", files)
	}
	c.undisturbed(1, from)

	// A process with the command line of the guest's QEMU must neither be killed as the guest, nor count as the guest.
	c.shell(hostA, `cp "$(grep -la 'id=[q]mp' /proc/[0-9]*/cmdline 2>/dev/null | head -1)" /run/words; chmod 644 /run/words
		`+user+`xargs -0 -a /run/words sh -c 'sleep 600; :' >/dev/null 2>&1 &`)
	const poses = "pgrep -u 1234 -f 'id=[q]mp'"
	c.awaitShell(hostA, poses)
	c.restart(hostA)
	c.awaitMembers()
	c.undisturbed(1, from)
	c.power("prot1", api.StopGuest)
	c.waitFor("is off", "prot1", func(g api.Guest) bool { return len(g.MayRun) == 0 })
	c.shell(hostA, poses)

	for _, dir := range []string{run, state} {
		c.shell(hostA, "chmod 777 "+dir)
		c.expectRefusal("another user can forge", hostA, "run", "--host", hostA)
		c.shell(hostA, "chmod 700 "+dir)
	}
}

// wiretap forwards connections and records their bytes. It changes one bit after each MiB, up to three times.
type wiretap struct {
	mu    sync.Mutex
	seen  []byte
	flips int
}

func (w *wiretap) carry(from, to net.Conn) {
	defer from.Close()
	defer to.Close()
	for b := make([]byte, 32<<10); ; {
		n, err := from.Read(b)
		if err != nil {
			return
		}
		w.mu.Lock()
		if w.seen = append(w.seen, b[:n]...); w.flips < min(3, len(w.seen)>>20) {
			w.flips++
			b[n/2] ^= 1
		}
		w.mu.Unlock()
		if _, err := to.Write(b[:n]); err != nil {
			return
		}
	}
}

// serveEach calls handle for each connection to l, until the test ends.
func serveEach(t *testing.T, l net.Listener, handle func(net.Conn)) {
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go handle(conn)
		}
	}()
}

// All traffic between two relays passes an attacker, who reads and changes it, holds idle connections, and presents a
// certificate of another CA. The peer itself tries to reach a port that is not served.
func TestE2ELongAttackerBetweenRelaysReadsAndChangesNothing(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) { o.Off = true })
	c.plugInLaptop(LANA)
	near, far, laptop := Address(1, LANA), Address(2, LANA), Address(200, LANA)
	pair, forged := filepath.Join(c.Options().Dir, "pair"), filepath.Join(c.Options().Dir, "forged")
	for _, dir := range []string{pair, forged} {
		c.shell(hostA, c.Options().Binary+" pki init "+dir+" relays")
		for _, address := range []string{near, far} {
			c.shell(hostA, c.Options().Binary+" pki issue "+address+" RELAY --ca-dir "+dir)
		}
	}
	var strays atomic.Int32
	for port, handle := range map[string]func(net.Conn){
		"49152": func(conn net.Conn) { _, _ = io.Copy(conn, conn); conn.Close() }, // the sender checks the echo
		"22":    func(conn net.Conn) { strays.Add(1); conn.Close() },
	} {
		must(t, c.Bed.Host(hostB).InNetwork(func() error {
			l, err := net.Listen("tcp", ":"+port)
			if err == nil {
				serveEach(t, l, handle)
			}
			return err
		}))
	}
	tap := &wiretap{}
	l, err := net.Listen("tcp", laptop+":7071")
	must(t, err)
	serveEach(t, l, func(in net.Conn) {
		out, err := net.Dial("tcp", far+":7071")
		if err != nil {
			in.Close()
			return
		}
		go tap.carry(out, in)
		tap.carry(in, out)
	})
	for host, args := range map[string][]string{
		hostA: {"--peer", laptop, "--peer-name", far, "--cert", filepath.Join(pair, near+".crt"), "--ports", "22,49152",
			"--forward", "127.0.0.1:1000=" + far + ":49152", "--forward", "127.0.0.1:1001=" + far + ":22"},
		hostB: {"--peer", near, "--cert", filepath.Join(pair, far+".crt")},
	} {
		_, err := c.Bed.Host(host).StartDaemon(within(t), append([]string{c.Options().Binary, "relay"}, args...)...)
		must(t, err)
	}
	echo := func(port string, data []byte) (back []byte, err error) {
		var conn net.Conn
		if err := c.Bed.Host(hostA).InNetwork(func() error {
			conn, err = net.Dial("tcp", "127.0.0.1:"+port)
			return err
		}); err != nil {
			return nil, err
		}
		defer conn.Close()
		must(t, conn.SetDeadline(time.Now().Add(time.Minute)))
		go func() { _, _ = conn.Write(data) }() // a failure shortens the echo
		return io.ReadAll(io.LimitReader(conn, int64(len(data))))
	}
	e2e.WaitFor(t, "the relays to connect", func() bool {
		back, _ := echo("1000", []byte("x")) // fails until both relays run
		return len(back) == 1
	})

	for range 300 {
		idle, err := net.Dial("tcp", far+":7071")
		must(t, err)
		defer idle.Close()
	}
	certificate, err := tls.LoadX509KeyPair(filepath.Join(forged, near+".crt"), filepath.Join(forged, near+".key"))
	must(t, err)
	impostor, err := tls.Dial("tcp", far+":7071", &tls.Config{
		InsecureSkipVerify:   true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &certificate, nil },
	})
	must(t, err)
	defer impostor.Close()
	must(t, impostor.SetDeadline(time.Now().Add(time.Minute)))
	if _, err := impostor.Read(make([]byte, 1)); err == nil || !strings.Contains(err.Error(), "remote error: tls") {
		t.Errorf("a read with another CA's certificate = %v; want a TLS alert", err)
	}

	memory := make([]byte, 8<<20)
	rand.Read(memory) // compression cannot hide random bytes
	if back, err := echo("1000", memory); err != nil || !bytes.Equal(back, memory) {
		t.Errorf("%d of %d bytes came back, %v; want all of them unchanged", len(back), len(memory), err)
	}
	if back, _ := echo("1001", []byte("x")); len(back) > 0 || strays.Load() > 0 { // the relay resets the connection
		t.Error("the peer has reached a port that is not in --ports")
	}
	tap.mu.Lock()
	defer tap.mu.Unlock()
	if tap.flips < 3 || len(tap.seen) < len(memory) {
		t.Fatalf("the attacker has seen %d bytes and changed %d; want the whole transfer", len(tap.seen), tap.flips)
	}
	for at := 0; at < len(memory); at += 256 << 10 {
		if bytes.Contains(tap.seen, memory[at+100:][:16]) {
			t.Fatalf("the attacker has read the memory at offset %d", at)
		}
	}
}
