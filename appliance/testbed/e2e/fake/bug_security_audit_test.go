//go:build knownbugs

package fake

import (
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
)

// SECURITY.md: "each order is logged with the name and role".
func TestE2EWhatAPersonDoesLeavesHerName(t *testing.T) {
	c := newFakeCluster(t)
	c.settled()
	c.plugInLaptop(LANA)
	content := make([]byte, 512)
	file := filepath.Join(t.TempDir(), "image")
	must(t, os.WriteFile(file, content, 0o600))
	sum := sha256.Sum256(content)
	image := api.Image{Name: "x", SHA256: hex.EncodeToString(sum[:]), Bytes: 512, Format: "raw"}
	for _, tt := range []struct {
		person string
		do     func(*rpc.Client) error
	}{
		{"types-at-a-guest", func(to *rpc.Client) error {
			_, err := api.WriteConsole.Call(within(t), to, api.TypeRequest{Guest: "prot1", Text: []byte("{}\n")})
			return err
		}},
		{"reads-a-guests-console", func(to *rpc.Client) error {
			return api.WatchConsole.Call(within(t), to, api.ConsoleRequest{Guest: "prot1", Local: true, NoFollow: true}, func(api.ConsoleLine) {})
		}},
		{"adds-an-image", func(to *rpc.Client) error {
			s, err := rpc.OpenOverLAN(within(t), to, api.UploadImage, image, 1)
			if err != nil {
				return err
			}
			defer s.Close()
			return diskimage.Send(s, image, file, func(int64) {})
		}},
		{"writes-a-file-of-the-host", func(to *rpc.Client) error {
			return api.ChangeImage.Call(within(t), to, api.ImageRequest{Change: api.UseImage,
				Definition: "name: x\nmemory_mib: 16\nbudget_ms: 500\nmac: 52:54:00:00:09:09\ndisks: [{path: " + DiskDir + "/x, kind: shared, image: x}]\n"}, func(api.ImageLine) {})
		}},
		{"removes-an-image", func(to *rpc.Client) error {
			return api.ChangeImage.Call(within(t), to, api.ImageRequest{Change: api.DropImage, Image: "x"}, func(api.ImageLine) {})
		}},
	} {
		c.issue(tt.person, api.Engineer)
		must(t, tt.do(c.as(tt.person, hostA)))
		if len(c.trail(tt.person)) == 0 {
			t.Errorf("%s: no log and no event names that person", tt.person)
		}
	}
}

// Who stopped a guest stands in a ring of 512 events, and nowhere else.
func TestE2EAnOperatorCannotWipeOutWhoStoppedAGuest(t *testing.T) {
	c := newFakeCluster(t)
	c.settled()
	c.plugInLaptop(LANA)
	c.issue("olga", api.Operator)
	olga := c.as("olga", hostA)
	_, err := api.SetPower.Call(within(t), olga, api.PowerRequest{Guest: "prot1", To: "off"})
	must(t, err)
	time.Sleep(2 * time.Second)
	t.Logf("before: %q", c.trail("olga"))
	from := time.Now()
	for range 256 {
		_, err = api.Drain.Call(within(t), olga, api.HostRequest{Host: hostB})
		must(t, err)
		_, err = api.Resume.Call(within(t), olga, api.HostRequest{Host: hostB})
		must(t, err)
	}
	if len(c.trail("olga OPERATOR: guest prot1"))+len(c.trail("prot1 ordered to stop")) == 0 {
		t.Errorf("after %v of orders that change nothing, no log and no event says who stopped the guest", time.Since(from).Round(time.Second))
	}
}
