//go:build knownbugs

package fake

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/diskimage"
	. "bumpless/appliance/testbed"
	"bumpless/ha/replicated"
)

// The witness is switched off and removed from the site. Its certificate is used from a laptop.
func TestE2ERemovedWitnessCertificateIsUseless(t *testing.T) {
	c := newFakeCluster(t)
	c.settled()
	c.plugInLaptop(LANA)
	must(t, c.Bed.PowerCut(WitnessHost))
	time.Sleep(4 * time.Second)
	_, err := api.RemoveHost.Call(within(t), c.Client(hostA), api.MemberRequest{Host: WitnessHost})
	must(t, err)
	time.Sleep(2 * time.Second)
	leader := c.status(hostA, "a leader", func(s api.Status) bool { return s.Leader != "" }).Leader
	thief := c.as(WitnessHost, hostA)

	// The attacker makes root write a file with arbitrary content to an arbitrary path on a server.
	content := append([]byte("written with the witness's key\n"), bytes.Repeat([]byte{'\n'}, 481)...)
	file := filepath.Join(t.TempDir(), "image")
	must(t, os.WriteFile(file, content, 0o600))
	sum := sha256.Sum256(content)
	image := api.Image{Name: "x", SHA256: hex.EncodeToString(sum[:]), Bytes: int64(len(content)), Format: "raw"}
	const target = DiskDir + "/etc/any/file"
	if to, err := rpc.OpenOverLAN(within(t), thief, api.UploadImage, image, 1); err == nil {
		must(t, diskimage.Send(to, image, file, func(int64) {}))
		to.Close()
		err = api.CreateDisks.Call(within(t), thief, api.ImageRequest{
			Local: true,
			Definition: "name: x\nmemory_mib: 16\nbudget_ms: 500\nmac: 52:54:00:00:09:09\ndisks: [{path: " + target +
				", kind: shared, image: x}]\n",
		}, func(api.ImageLine) {})
		if err == nil {
			t.Errorf("the attacker wrote a file on host-a: %s; log lines that name the file: %d",
				c.shell(hostA, "ls -l "+target+"; head -1 "+target), len(c.trail(target)))
		}
	}

	// The attacker proposes a Raft command in the name of a user who does not exist.
	command, err := replicated.Command{
		By:       replicated.Requester{Name: "alice", Role: api.Engineer, AtMs: time.Now().UnixMilli()},
		SetPower: &replicated.SetPower{Guest: "prot1", To: replicated.PowerOff},
	}.Encode()
	must(t, err)
	if a, err := api.PeerPropose.Call(within(t), c.as(WitnessHost, leader),
		api.ProposeRequest{Command: command}); err == nil && !a.NotAppended {
		time.Sleep(3 * time.Second)
		last, _ := c.Observer.Last(FakeRef(1))
		t.Errorf("the attacker stopped the guest (no frame for %v), and no log names the host used: %q",
			time.Since(last.At).Round(time.Millisecond), c.trail("alice"))
	}
}
