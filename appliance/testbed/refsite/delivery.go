package refsite

import (
	"context"
	"embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"text/template"
	"time"

	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/protection"
	"bumpless/iec61850/ether"
)

// Memory of each guest, and of each server for its guests, in MiB. One server can run all guests.
const (
	guestMiB  = 192
	serverMiB = 4 * guestMiB
)

// Guest is one of the site's virtual machines, as its vendor has configured it.
//
// Each guest publishes a report with its counters at a short, fixed period (Settings.GocbRef). The listener measures
// blackouts with it. A protection also publishes its trip (Settings.TripRef), which is the stream in the SCD file.
type Guest struct {
	Name     string
	IED      string
	Number   int // from 1
	MAC      ether.Addr
	Settings protection.Settings
}

// Guest returns the guest with the given name, which must be in Guests.
func (s *Site) Guest(name string) Guest {
	n := slices.Index(Guests, name) + 1
	g := Guest{Name: name, IED: strings.ToUpper(name), Number: n, MAC: ether.Addr{0x52, 0x54, 0, 0, 1, byte(n)}}
	// The load is light, because three emulated guests share this machine's CPUs. Under emulation, each wake-up of a
	// guest costs 1 to 2 ms of CPU time.
	g.Settings = protection.Settings{
		GoosePeriod:  40 * time.Millisecond,
		GooseAPPID:   uint16(0x1000 + n),
		GooseDst:     ether.Addr{0x01, 0x0c, 0xcd, 0x01, 0x00, byte(n)},
		GocbRef:      g.IED + "LD0/LLN0$GO$gcbReport",
		SvRatePerS:   400,
		WorkInterval: 200 * time.Millisecond,
		VerifyPassMs: 800,
		Dirty:        []protection.Region{{Name: "hot", MiB: 1, PagesPerS: 50, WriteBytes: 64}},
	}
	if name == Gateway {
		g.Settings.Disk, g.Settings.DiskMiB = "vda2", 1
		g.Settings.DiskWritesPerS = 5
		return g
	}
	g.Settings.SvID = "MU01"
	g.Settings.TripRef, g.Settings.TripMaxTime = g.IED+"LD0/LLN0$GO$gcbTrip", 500*time.Millisecond
	return g
}

//go:embed delivery
var deliveryFiles embed.FS

// Deliver puts the vendors' files on the laptop: NAME.qcow2 and NAME.xml for each guest, and station.scd.
func (s *Site) Deliver(ctx context.Context) error {
	if err := s.describe(); err != nil {
		return err
	}
	script, err := deliveryFiles.ReadFile("delivery/disk.sh")
	if err != nil {
		return err
	}
	for _, name := range Guests {
		// With panic=0 a crashed kernel stays down, so only the site can bring the guest back. Coarse timers
		// halve the number of wake-ups.
		cmdline := testbed.BootLine + " panic=0 highres=off " + s.Guest(name).Settings.CommandLine()
		cmd := exec.CommandContext(ctx, "bash", "-c", string(script), "disk.sh", s.Laptop(name+".qcow2"),
			filepath.Join(s.Cache, "guest-vmlinuz"), filepath.Join(s.Cache, "guest-initrd"), cmdline)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("create the disk image of %s: %w: %s", name, err, out)
		}
	}
	return nil
}

// WriteProtections writes the vendor's files of the two protections to dir, for a site that a user builds. cache is as
// in Options.
func WriteProtections(ctx context.Context, dir, cache string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	work, err := os.MkdirTemp(dir, ".work")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	s := &Site{Options: Options{Dir: work, Cache: cache}}
	if err := os.MkdirAll(s.Laptop(""), 0o700); err != nil {
		return err
	}
	if err := s.Deliver(ctx); err != nil {
		return err
	}
	for _, name := range []string{Main1 + ".xml", Main1 + ".qcow2", Main2 + ".xml", Main2 + ".qcow2", "station.scd"} {
		if err := os.Rename(s.Laptop(name), filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return nil
}

// describe writes the libvirt XML files and the SCD file.
func (s *Site) describe() error {
	templates, err := template.New("").Funcs(template.FuncMap{
		"bridge":      func() string { return testbed.BusBridge },
		"memoryMiB":   func() int { return guestMiB },
		"tripConfRev": func() int { return protection.TripConfRev },
		"tripMinTime": func() time.Duration { return protection.TripMinTime },
		"dashes":      func(a ether.Addr) string { return strings.ToUpper(strings.ReplaceAll(a.String(), ":", "-")) },
	}).ParseFS(deliveryFiles, "delivery/*.tmpl")
	if err != nil {
		return err
	}
	write := func(file, name string, data any) error {
		var text strings.Builder
		if err := templates.ExecuteTemplate(&text, name, data); err != nil {
			return err
		}
		return os.WriteFile(s.Laptop(file), []byte(text.String()), 0o644)
	}
	for _, name := range Guests {
		if err := write(name+".xml", "domain.xml.tmpl", s.Guest(name)); err != nil {
			return err
		}
	}
	return write("station.scd", "station.scd.tmpl", []Guest{s.Guest(Main1), s.Guest(Main2)})
}

// restartWhenSilent is how long a protection may be silent before the site restarts it.
const restartWhenSilent = 6 * time.Second

// AddGuests adds the delivered guests to the site. A protection is restarted when it hangs. The gateway's disk is
// replicated by default. run runs a bumpless command on the laptop.
func (s *Site) AddGuests(_ context.Context, _ string, run func(args ...string) error) error {
	budget := fmt.Sprint("--budget-ms=", s.Budget.Milliseconds())
	protections := []string{"main1.xml", "main2.xml", "--scd", "station.scd", "--group", Bay,
		fmt.Sprint("--set=restart_when_silent_ms=", restartWhenSilent.Milliseconds())}
	if s.Clock.Slowdown > 1 { // the laptop's clock is not slowed, so the command would give up too early
		protections = append(protections, "--no-wait")
	}
	for _, args := range [][]string{protections, {"gateway.xml"}} {
		s.Commands++
		if err := run(slices.Concat([]string{"guest", "add"}, args, []string{budget})...); err != nil {
			return err
		}
	}
	return nil
}
