package fake

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/identity/pki"
	"bumpless/appliance/storage/diskimage"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/ha/replicated"
)

// An attacker with a laptop in LAN A has the keys of the witness, of a server, of a host that is not a member, and of
// an engineer.
func TestE2EStolenKeysAreLimitedAndStayRevoked(t *testing.T) {
	c := newFakeCluster(t)
	c.settled()
	c.plugInLaptop(LANA)
	c.issue("eva", api.Engineer)
	authority, err := pki.Open(c.PKIDir())
	must(t, err)
	must(t, errors.Join(authority.Host("no-member"), authority.LogReceiver("logs")))
	from := time.Now()

	for _, owner := range []string{"no-member", "logs"} {
		c.isUseless(owner, hostA)
	}
	c.witnessChangesNothing()
	c.serverIsNamedInEvents()
	c.serverWritesOnlyBelowDiskDirs()

	// A revocation and a removal end the connections that are open.
	console, lines := make(chan error, 1), make(chan struct{}, 1)
	go func() {
		console <- api.WatchConsole.Call(t.Context(), c.as("eva", hostA), api.ConsoleRequest{Guest: guest1},
			func(api.ConsoleLine) {
				select {
				case lines <- struct{}{}:
				default:
				}
			})
	}()
	select {
	case <-lines:
	case err := <-console:
		t.Fatalf("the console = %v before the revocation", err)
	}
	idle := c.openIdle(WitnessHost, hostA)
	c.revoke("eva", api.RevokeRequest{})
	e2e.WaitFor(t, "the console of the revoked user to end", func() bool { return len(console) > 0 })
	_, err = api.RemoveHost.Call(within(t), c.Client(hostA), api.MemberRequest{Host: WitnessHost})
	must(t, err)
	if _, err := io.Copy(io.Discard, idle); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the connection of the removed witness stays open")
	}
	c.status(WitnessHost, "an alarm that it was removed", warned("if the host was removed"))
	for _, host := range []string{hostA, hostB} {
		c.isUseless(WitnessHost, host)
		c.refuses(host, "eva")
	}
	c.undisturbed(1, from)
	c.expect("witness  retired on", hostA, "pki", "status")

	// After a total power failure, one server boots before the others.
	for _, host := range c.Options().Hosts {
		must(t, c.Bed.PowerCut(host))
	}
	must(t, c.PowerOn(hostB))
	c.status(hostB, "its daemon", func(api.Status) bool { return true })
	c.isUseless("eva", hostB)
	c.isUseless(WitnessHost, hostB)
}

// isUseless checks that the host refuses a certificate for every route, and at the Raft port.
func (c *fakeCluster) isUseless(owner, host string) {
	c.t.Helper()
	// The other routes are tried after the first, because a refusal in the handshake takes a retry over each LAN.
	client := c.as(owner, host)
	_, err := api.GetStatus.Call(within(c.t), client, api.Nothing{})
	if api.RejectedCertificate(err) != "" {
		for _, route := range api.Routes() {
			if _, err := client.Call(within(c.t), route, []byte(`{"no_such_field":1}`)); api.RejectedCertificate(err) == "" {
				c.t.Errorf("%s on %s as %s = %v; want the certificate refused", route.Name, host, owner, err)
			}
		}
	} else if err == nil || !strings.Contains(err.Error(), "bad certificate") {
		c.t.Errorf("status on %s as %s = %v; want the certificate refused", host, owner, err)
	}
	e2e.WaitFor(c.t, "the Raft port of "+host+" to refuse "+owner, func() bool {
		conn := c.dialTLS(owner, host, logPort)
		defer conn.Close()
		must(c.t, conn.SetDeadline(time.Now().Add(time.Second)))
		_, err := conn.Read(make([]byte, 1))
		return err != nil && strings.Contains(err.Error(), "bad certificate")
	})
}

func (c *fakeCluster) dialTLS(owner, host string, port int) *tls.Conn {
	c.t.Helper()
	config := c.tlsOf(owner)
	config.ServerName = host
	conn, err := tls.Dial("tcp", fmt.Sprintf("%s:%d", Address(c.Bed.Host(host).Number, LANA), port), config)
	must(c.t, err)
	return conn
}

// openIdle returns a connection to the API that has had one response. Its deadline precedes the server's idle timeout.
func (c *fakeCluster) openIdle(owner, host string) *tls.Conn {
	c.t.Helper()
	conn := c.dialTLS(owner, host, apiPort)
	c.t.Cleanup(func() { conn.Close() })
	_, err := io.WriteString(conn, "POST /v1/peer/ping HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{}")
	must(c.t, errors.Join(err, conn.SetDeadline(time.Now().Add(20*time.Second))))
	_, err = conn.Read(make([]byte, 1))
	must(c.t, err)
	return conn
}

// proposeAsAlice sends a Raft command to the leader with a host's key, in the name of a user who does not exist.
func (c *fakeCluster) proposeAsAlice(owner string, command replicated.Command) (result string) {
	c.t.Helper()
	command.By = replicated.Requester{Name: "alice", Role: api.Engineer, Via: hostA, AtMs: time.Now().UnixMilli()}
	encoded, err := command.Encode()
	must(c.t, err)
	e2e.WaitFor(c.t, "a leader to take the command", func() bool {
		leader := c.status(hostA, "a leader", func(s api.Status) bool { return s.Leader != "" }).Leader
		request := api.ProposeRequest{Command: encoded, Route: api.Revoke.Name}
		a, err := api.PeerPropose.Call(within(c.t), c.as(owner, leader), request)
		must(c.t, err)
		result = string(a.Result)
		return !a.NotAppended
	})
	return result
}

func (c *fakeCluster) witnessChangesNothing() {
	c.t.Helper()
	thief := c.as(WitnessHost, hostA)
	for _, route := range api.Routes() {
		if slices.Contains(route.Roles, api.WitnessRole) {
			continue
		}
		var r *api.Refusal
		if _, err := thief.Call(within(c.t), route, []byte("{}")); !errors.As(err, &r) || r.Code != "permission-denied" {
			c.t.Errorf("%s as the witness = %v; want it refused", route.Name, err)
		}
	}
	if _, err := api.PeerAudit.Call(within(c.t), thief, api.AuditRequest{}); err == nil {
		c.t.Error("the witness has read a server's audit trail")
	}
	stop := replicated.Command{SetPower: &replicated.SetPower{Guest: guest1, To: replicated.PowerOff}}
	if result := c.proposeAsAlice(WitnessHost, stop); !strings.Contains(result, "is a witness") {
		c.t.Errorf("a stop with the witness's key = %s; want it refused", result)
	}
	for _, owner := range []string{WitnessHost, hostB} {
		kill := api.FaultRequest{Fault: replicated.DrillFailover, Guest: guest1}
		if _, err := api.PeerInjectFault.Call(within(c.t), c.as(owner, hostA), kill); err == nil {
			c.t.Errorf("%s has killed the guest without a drill", owner)
		}
	}
}

func (c *fakeCluster) serverIsNamedInEvents() {
	c.t.Helper()
	c.proposeAsAlice(hostB, replicated.Command{RevokeCertificate: &replicated.RevokeCertificate{Serial: "abc"}})
	e2e.WaitFor(c.t, "the event", func() bool { return len(c.trail("certificate abc revoked")) > 2 })
	c.expect("alice (ENGINEER) via host-b", hostA, "history")
}

func (c *fakeCluster) serverWritesOnlyBelowDiskDirs() {
	t, thief := c.t, c.as(hostB, hostA)
	content := bytes.Repeat([]byte("evil"), 128)
	sum := sha256.Sum256(content)
	image := api.Image{Name: "x", SHA256: hex.EncodeToString(sum[:]), Bytes: int64(len(content)), Format: "raw"}
	to, err := rpc.OpenOverLAN(within(t), thief, api.UploadImage, image, 1)
	must(t, err)
	must(t, diskimage.Send(to, image, c.file("image", string(content)), func(int64) {}))
	to.Close()
	const outside = RunDir + "/outside"
	c.shell(hostA, "mkdir "+outside+" && ln -s "+outside+" "+DiskDir+"/link")
	for _, path := range []string{
		outside + "/x", DiskDir + "/link/x", DiskDir + "/.." + strings.TrimPrefix(outside, "/run") + "/x",
		DiskDir + "/state/x", filepath.Join(c.PKIDir(), "x"),
	} {
		definition := "name: x\nmemory_mib: 16\nbudget_ms: 500\nmac: 52:54:00:00:09:09\n" +
			"disks: [{path: " + path + ", kind: shared, image: x}]\n"
		create := api.CreateDisks.Call(within(t), thief, api.ImageRequest{Local: true, Definition: definition},
			func(api.Progress) {})
		_, probe := api.PeerProbeDisks.Call(within(t), thief, api.ProbeRequest{Definition: definition})
		stream, err := rpc.OpenOverLAN(within(t), thief, api.PeerRestoreFile, api.RestoreFileRequest{Path: path}, 1)
		must(t, err)
		timer := time.AfterFunc(10*time.Second, func() { stream.Close() })
		restore, _ := io.ReadAll(stream) // the text shows whether the restore was refused
		timer.Stop()
		stream.Close()
		for _, answer := range []string{fmt.Sprint(create), fmt.Sprint(probe), string(restore)} {
			if !strings.Contains(answer, "not below disk_dirs") && !strings.Contains(answer, "directory of the daemon") {
				t.Errorf("a write to %s = %q; want it refused", path, answer)
			}
		}
	}
	if files := c.shell(hostA, "ls -A "+outside); strings.TrimSpace(files) != "" {
		t.Errorf("the attacker has written %s", files)
	}
}
