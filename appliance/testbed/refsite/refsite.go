// Package refsite builds the reference site on this machine: two servers and a witness, the protections main1 and
// main2 of one bay, and a SCADA gateway with a replicated disk.
//
// The site is installed and operated as an engineer would do it. The guests arrive as a vendor's files, and every
// request is a bumpless command on a laptop outside the hosts. A merging unit feeds the protections, and an
// independent listener records the station bus.
//
// The hosts are network namespaces that run the bumpless program, or emulated machines that boot the appliance image.
// Call testbed.Enter before New.
package refsite

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/emulator"
	"bumpless/appliance/testbed/mergingunit"
	"bumpless/appliance/testbed/observer"
	"bumpless/appliance/testbed/protection"
	"bumpless/appliance/testbed/station"
	"bumpless/iec61850/ether"
)

// Names in the reference site.
const (
	HostA, HostB, Witness = "host-a", "host-b", "witness"
	Main1, Main2, Gateway = "main1", "main2", "gateway"
	Bay                   = "bay-1"

	// Visitor is an account that may only read.
	Visitor = "visitor"

	siteName = "reference"
	engineer = "erin"
	// The laptop's folder for `bumpless user login`, and its file with the engineer's password.
	loginDir, passwordFile = "login", "password"
)

// Hosts, Guests and Protections list the names of the site's hosts and guests.
var (
	Hosts       = []string{HostA, HostB, Witness}
	Guests      = []string{Main1, Main2, Gateway}
	Protections = []string{Main1, Main2}
)

// Options configures the site.
type Options struct {
	Dir    string // for disks, logs and certificates; keep the path short
	Binary string // absolute path of the bumpless program
	Cache  string // folder with the protection guest (make guest)
	// Image is the path of the appliance image that the hosts boot. With "", the hosts run Binary.
	Image string
	// Clock is the time that the hosts, the guests and the listener see. It must be real time unless Image is set.
	Clock emulator.Clock
	// Budget is the downtime budget of each guest.
	Budget time.Duration
}

// Machines switches the power of the hosts.
type Machines interface {
	// PowerOn boots a host that is off. It may return before the daemon answers.
	PowerOn(host string) error
	// PowerCut stops a host and its guests at once.
	PowerCut(host string) error
	// On reports whether the host has power.
	On(host string) bool
	// Log returns the path of the host's log file.
	Log(host string) string
	// SetDiskWarnings sets the field Critical Warning in the SMART log of the host's NVMe disk.
	SetDiskWarnings(host string, bits byte) error

	// settings and hostSettings return the lines of the site file that depend on the kind of machine.
	settings() []string
	hostSettings(host string) []string
	// filesDir returns the hosts' folder for the files that the control centre's channels need.
	filesDir() string
	// install sets the hosts up with the site file, and starts their daemons.
	install(ctx context.Context) error
}

// Site is the reference site.
type Site struct {
	Options
	// Machines is a *Packages or an *Appliances.
	Machines
	Bed *testbed.Bed
	// Bus is the independent listener on the station bus.
	Bus *observer.Observer
	// MergingUnit sends the bay's currents to the protections.
	MergingUnit *mergingunit.Unit
	// Centre is the control centre in the management network.
	Centre *station.Centre
	// VisitorPassword is the password of Visitor.
	VisitorPassword string
	// Logf receives the commands of the installation. It may be nil.
	Logf func(format string, args ...any)
	// Commands is the number of commands that Install and AddGuests have needed. The control centre's files are not
	// counted, because a site does not need them.
	Commands int
	// Secrets lists the passwords, passphrases and tokens that Install has given to the hosts.
	Secrets []string

	password string // the engineer's
}

// Management returns a host's address in the management network.
func Management(host string) string {
	return testbed.Address(slices.Index(Hosts, host)+1, testbed.Management)
}

// Certificate returns the path of the engineer's certificate. The key is in that file or next to it.
func (s *Site) Certificate() string {
	return s.Laptop(filepath.Join(loginDir, "sites", siteName, "user.pem"))
}

// SaveCA copies the certificate of the site's CA from the laptop's login to a file on the laptop.
func (s *Site) SaveCA(name string) error {
	return copyFile(filepath.Join(filepath.Dir(s.Certificate()), "ca.crt"), s.Laptop(name), 0o644)
}

// laptopNumber is the host part of the laptop's address in each LAN.
const laptopNumber = 99

// New creates the site's networks, and connects the laptop, the listener and the merging unit. Call Install next.
func New(o Options) (*Site, error) {
	s := &Site{Options: o}
	if err := s.connect(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Site) connect() (err error) {
	if err := os.MkdirAll(s.Laptop(""), 0o700); err != nil {
		return err
	}
	if s.Bus, err = observer.New(nil); err != nil {
		return err
	}
	s.Bus.Clock = s.Clock.At
	bed := testbed.Options{Dir: s.Dir}
	if s.Image == "" {
		s.Machines = &Packages{site: s}
		bed.Hosts, bed.LinkBitsPerS = Hosts, linkMbitPerS*1e6
	} else {
		s.Machines = &Appliances{site: s}
	}
	if s.Bed, err = testbed.New(bed); err != nil {
		return err
	}
	for _, lan := range []string{testbed.LANA, testbed.LANB} {
		// A bridge without its own address borrows a port's address, and changes it when the port's host is cut off.
		if err := testbed.IP("link set", lan, "address", testbed.PortMAC(laptopNumber, lan).String()); err != nil {
			return err
		}
		if err := testbed.IP("address add", testbed.Address(laptopNumber, lan)+"/24", "dev", lan); err != nil {
			return err
		}
	}
	s.Centre, err = station.NewCentre(filepath.Join(s.Dir, "centre"), testbed.StationAddress, siteName, Hosts)
	if err != nil {
		return err
	}
	relay := s.Guest(Main1).Settings
	s.MergingUnit, err = testbed.PlugInMergingUnit(relay.SvID, relay.SvRatePerS, s.Clock.Real(time.Second))
	return err
}

// Close switches the site off.
func (s *Site) Close() error {
	var errs []error
	if s.MergingUnit != nil {
		errs = append(errs, s.MergingUnit.Close())
	}
	if s.Centre != nil {
		s.Centre.Close()
	}
	if s.Bed != nil {
		for _, host := range Hosts {
			errs = append(errs, s.PowerCut(host))
		}
		errs = append(errs, s.Bed.Close())
	}
	if s.Bus != nil {
		s.Bus.Close()
	}
	return errors.Join(errs...)
}

// Laptop returns the path of a file in the engineer's working directory.
func (s *Site) Laptop(name string) string { return filepath.Join(s.Dir, "laptop", name) }

// Install sets the hosts up and starts their daemons. It gives the laptop access to them. Wiped hosts get a new CA.
func (s *Site) Install(ctx context.Context) error {
	text := s.siteFile() + s.Centre.Config(s.filesDir())
	s.VisitorPassword = strings.ToLower(rand.Text()[:12])
	hash, err := config.HashPassword(s.VisitorPassword)
	if err != nil {
		return err
	}
	text += fmt.Sprintf("users: [{name: %s, role: VIEWER, password: %q}]\n", Visitor, hash)
	s.password = rand.Text()
	s.Secrets = append(s.Secrets, s.password, s.VisitorPassword, hash,
		station.SNMPAuthenticationPassphrase, station.SNMPPrivacyPassphrase)
	if err := errors.Join(os.WriteFile(s.Laptop("site.yaml"), []byte(text), 0o644),
		writeFile(s.Laptop(passwordFile), []byte(s.password), 0o600)); err != nil {
		return err
	}
	return s.install(ctx)
}

// logIn logs the laptop in at HostA, whose CA must have the fingerprint.
func (s *Site) logIn(ctx context.Context, fingerprint string) error {
	s.announce("laptop$ bumpless user login %s", HostA)
	_, err := s.Output(ctx, "", "user", "login", Management(HostA), "--user", engineer, "--password-file", passwordFile,
		"--fingerprint", fingerprint)
	return err
}

// announce counts and logs one command of the installation.
func (s *Site) announce(format string, args ...any) {
	if s.Commands++; s.Logf != nil {
		s.Logf(format, args...)
	}
}

// linkMbitPerS is the speed of each LAN.
const linkMbitPerS = 1000

// siteFile returns the site's configuration. The guests are added later.
func (s *Site) siteFile() string {
	lines := append([]string{
		"version: 1",
		"site: " + siteName,
		fmt.Sprintf("move: {resume_latency_ms: %d}", testbed.ResumeLatencyMs),
		fmt.Sprintf("links: {lan_a: {capacity_mbit_per_s: %[1]d}, lan_b: {capacity_mbit_per_s: %[1]d}}", linkMbitPerS),
		// The site separates the protections after restore_after_s. Other guests stay where they are.
		"automation: {restore: advise, restore_after_s: 3}",
		// The latency of the disks depends on what else runs on this machine.
		"health: {thresholds: [{rule: disk_write, degraded: 0}]}",
	}, s.settings()...)
	lines = append(lines, "hosts:")
	for i, host := range Hosts {
		fields := []string{
			"lan_a: " + testbed.Address(i+1, testbed.LANA),
			"lan_b: " + testbed.Address(i+1, testbed.LANB),
			"bus_bridge: " + testbed.BusBridge,
			"management: {address: " + Management(host) + "}",
		}
		if host == Witness {
			fields = append(fields, "role: witness")
		} else {
			fields = append(fields, "role: server", fmt.Sprint("memory_for_guests_mib: ", serverMiB))
		}
		lines = append(lines, "  - name: "+host)
		for _, field := range append(fields, s.hostSettings(host)...) {
			lines = append(lines, "    "+field)
		}
	}
	return strings.Join(lines, "\n") + "\n"
}

// Command returns a bumpless command on the laptop. It connects to the host via as the engineer. With "" for via, the
// command must only work on local files.
func (s *Site) Command(ctx context.Context, via string, args ...string) *exec.Cmd {
	var global []string
	if via != "" {
		global = []string{"--host", via}
	}
	cmd := exec.CommandContext(ctx, s.Binary, append(global, args...)...)
	cmd.Dir, cmd.Env = s.Laptop(""), append(os.Environ(), "BUMPLESS_CONFIG_DIR="+s.Laptop(loginDir))
	return cmd
}

// Output runs Command and returns its standard output. An error includes all that the command printed.
func (s *Site) Output(ctx context.Context, via string, args ...string) ([]byte, error) {
	var out, messages bytes.Buffer
	cmd := s.Command(ctx, via, args...)
	cmd.Stdout, cmd.Stderr = &out, &messages
	if err := cmd.Run(); err != nil {
		return out.Bytes(), fmt.Errorf("bumpless %s: %w: %s", strings.Join(args, " "), err,
			bytes.TrimSpace(append(out.Bytes(), messages.Bytes()...)))
	}
	return out.Bytes(), nil
}

// SetLANs connects or disconnects both LANs of every host. The station bus keeps working.
func (s *Site) SetLANs(up bool) error {
	set := s.Bed.Cut
	if up {
		set = s.Bed.Heal
	}
	var errs []error
	for _, host := range Hosts {
		errs = append(errs, set(host, testbed.LANA), set(host, testbed.LANB))
	}
	return errors.Join(errs...)
}

// Hang makes a guest's application hang. Its kernel keeps running.
func (s *Site) Hang(guest string) error { return s.control(guest, string(protection.Hung)) }

// Panic crashes a guest's kernel.
func (s *Site) Panic(guest string) error { return s.control(guest, string(protection.Panic)) }

// control sends a control frame to a guest over the station bus.
func (s *Site) control(guest, word string) error {
	conn, err := ether.Open(testbed.MergingUnitPort)
	if err != nil {
		return err
	}
	defer conn.Close()
	payload := make([]byte, 46) // the minimum Ethernet payload
	copy(payload, word)
	return conn.Send(ether.Frame{Dst: s.Guest(guest).MAC, EtherType: protection.ResetEtherType, Payload: payload})
}
