package fake

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/storage/diskimage"
	. "bumpless/appliance/testbed"
)

// SECURITY.md promises that each request with an effect is logged with the user's name and role.
func TestE2ETheLogNamesTheUserOfEachRequestWithAnEffect(t *testing.T) {
	c := newFakeCluster(t)
	c.settled()
	c.plugInLaptop(LANA)
	content := make([]byte, 512)
	file := filepath.Join(t.TempDir(), "image")
	must(t, os.WriteFile(file, content, 0o600))
	sum := sha256.Sum256(content)
	image := api.Image{Name: "x", SHA256: hex.EncodeToString(sum[:]), Bytes: 512, Format: "raw"}
	for _, tt := range []struct {
		user string
		do   func(*rpc.Client) error
	}{
		{"types-at-a-guest", func(to *rpc.Client) error {
			_, err := api.WriteConsole.Call(within(t), to, api.TypeRequest{Guest: "prot1", Text: []byte("{}\n")})
			return err
		}},
		{"reads-a-guests-console", func(to *rpc.Client) error {
			return api.WatchConsole.Call(within(t), to, api.ConsoleRequest{Guest: "prot1", Local: true, NoFollow: true},
				func(api.ConsoleLine) {})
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
			return api.CreateDisks.Call(within(t), to, api.ImageRequest{
				Definition: "name: x\nmemory_mib: 16\nbudget_ms: 500\nmac: 52:54:00:00:09:09\ndisks: [{path: " +
					DiskDir + "/x, kind: shared, image: x}]\n"}, func(api.Progress) {})
		}},
		{"removes-an-image", func(to *rpc.Client) error {
			_, err := api.RemoveImage.Call(within(t), to, api.ImageRequest{Image: "x"})
			return err
		}},
	} {
		c.issue(tt.user, api.Engineer)
		must(t, tt.do(c.as(tt.user, hostA)))
		if len(c.trail(tt.user)) == 0 {
			t.Errorf("%s: no log and no event names that user", tt.user)
		}
	}
}
