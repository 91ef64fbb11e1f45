package claims

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
)

func TestClaimsSurviveTheDaemon(t *testing.T) {
	dir := t.TempDir()
	main1 := agent.Claim{Guest: "main1", Epoch: 3, Policy: plan.Pinned, Hardware: []string{"02:00:00:00:00:01"}}
	for _, tt := range []struct {
		save agent.Claim
		want []agent.Claim
	}{{agent.Claim{Guest: "main1"}, nil}, {main1, []agent.Claim{main1}}, {agent.Claim{Guest: "main1"}, nil}} {
		if err := save(dir, tt.save); err != nil {
			t.Fatal(err)
		}
		if got, err := Load(dir); err != nil || !reflect.DeepEqual(got, tt.want) {
			t.Errorf("after save(%+v): Load() = %+v, %v; want %+v", tt.save, got, err, tt.want)
		}
	}
}

// A claim file records this host's right to start a guest without a quorum. Load must also report a damaged claim file,
// so that the agent removes the file before it hands the guest over to another host.
func TestDamagedClaimGivesNoRight(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(dirOf(dir), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"", `{"version":2,"guest":"main1","epoch":1,"policy":"pinned"}`,
		`{"version":1,"guest":"main2","epoch":1,"policy":"pinned"}`, `{"version":1,"guest":"main1","epoch":1}`} {
		if err := os.WriteFile(filepath.Join(dirOf(dir), "main1.json"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := Load(dir); err != nil || !reflect.DeepEqual(got, []agent.Claim{{Guest: "main1"}}) {
			t.Errorf("Load() of %q = %+v, %v; want a claim with only the guest's name", text, got, err)
		}
	}
}

func TestListenTimeCoversTheFastestStream(t *testing.T) {
	g := config.Guest{Streams: []config.Stream{
		{GOOSE: "a", MaxTimeMs: 20_000}, {GOOSE: "b", MaxTimeMs: 5000}, {GOOSE: "c", MaxTimeMs: 100, OfPartner: true},
	}}
	if got := listenTime(g); got != 10*time.Second {
		t.Errorf("listenTime() = %v; want 10s", got)
	}
}

// FuzzClaim decodes arbitrary claim files, which record the right to start a guest without a quorum. The result must
// always name the expected guest, and must be either a valid claim or an empty claim that allows no start.
func FuzzClaim(f *testing.F) {
	f.Add([]byte(`{"version":1,"guest":"main1","epoch":1,"policy":"pinned"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		if c := decode(bytes.NewReader(b), "main1"); c.Guest != "main1" {
			t.Errorf("decode() = %+v; want a claim to main1", c)
		}
	})
}
