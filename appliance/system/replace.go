package system

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/audit/trail"
	"bumpless/appliance/config"
	"bumpless/appliance/host/atomicfile"
	"bumpless/appliance/pki"
	"bumpless/appliance/system/replace"
)

// replaceTimeout limits a host replacement, including the search for the new machine on three networks.
const replaceTimeout = 2 * time.Minute

// replacement is a new machine that has received a lost host's configuration and is waiting for its certificate.
type replacement struct {
	host    string
	partner *replace.Partner
}

// replaceHost returns the console command that replaces a lost host with a new machine. The operator identifies that
// machine by the pairing code on its console. The command sends and changes nothing until it has found the machine and
// a dry run of the replacement has succeeded.
func (m *machine) replaceHost(backend api.Conn, by api.Caller) func(io.Writer, []string) error {
	return func(out io.Writer, args []string) error {
		if len(args) < 2 {
			return errors.New("usage: `replace HOST CODE`; CODE is the pairing code on the new machine's console")
		}
		site, _, err := loadSite()
		if err != nil {
			return err
		}
		host, ok := site.Host(args[0])
		if !ok {
			return fmt.Errorf("the configuration has no host %.60q", args[0])
		}
		code, err := replace.ParseCode(strings.Join(args[1:], ""))
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(context.Background(), replaceTimeout)
		defer cancel()
		req := api.MemberRequest{Host: host.Name, Reason: "by a new machine in the LAN", Vacate: true, DryRun: true}
		if _, err := api.ReplaceHost.Call(ctx, backend, req); err != nil {
			return err
		}
		partner, err := replace.NewPartner(code)
		if err != nil {
			return err
		}
		place, version, err := placeFor(ctx, partner, host)
		if err != nil {
			return err
		}
		req.DryRun = false
		if _, err := api.ReplaceHost.Call(ctx, backend, req); err != nil {
			return err
		}
		request, err := partner.Give(ctx, place)
		m.log.Warn("replacing a lost host with a new machine", "host", host.Name, "by", by.Name, "error", err)
		if err != nil {
			return err
		}
		m.replacing.Store(&replacement{host.Name, partner})
		fmt.Fprintf(out, "The new machine is now %[1]s and needs a certificate. Save this as %[1]s.request:\n%[2]s"+
			"On the computer with the site's CA, remove the old %[1]s.crt and run `bumpless pki sign FOLDER "+
			"%[1]s.request`.\n"+
			"Then run `certificate` on either console and paste %[1]s.crt to start the new machine.\n",
			host.Name, request)
		if here := runningVersion(); version != here {
			fmt.Fprintf(out, "The new machine runs version %s, but this host runs %s. "+
				"Run `bumpless update` to align them.\n", version, here)
		}
		return nil
	}
}

// placeFor returns the setup data for the machine that replaces host, and the version that the machine runs. It
// combines this host's configuration and CA with the ports on which the machine answers in each network.
func placeFor(
	ctx context.Context, partner *replace.Partner, host config.Host,
) (p replace.Place, version string, err error) {
	here, err := readConfig(configFile)
	if err != nil {
		return p, "", err
	}
	var found foundPorts
	if here.Bus.Bridge != "" && here.Bus.MACB == "" && host.BusBridge != "" {
		found.bus, _ = partner.Find(ctx, here.Bus.Bridge) // if this fails, the operator sets the port at the console
	}
	if host.LanB != "" {
		if found.lanB, err = partner.Find(ctx, lanBName); err != nil {
			return p, "", fmt.Errorf("LAN B: %w", err)
		}
	}
	if hasManagementPort(host) && here.Management.MAC != "" {
		found.management, _ = partner.Find(ctx, managementName) // as above
	}
	if found.lanA, err = partner.Find(ctx, lanAName); err != nil {
		return p, "", fmt.Errorf("LAN A: %w", err)
	}
	c, err := successorConfig(here, host, found)
	if err != nil {
		return p, "", err
	}
	p.Machine, err = json.Marshal(c)
	if err != nil {
		return p, "", err
	}
	site, _, err := loadSite()
	if err != nil {
		return p, "", err
	}
	caPEM, err := os.ReadFile(configDir + "/pki/ca.crt")
	p.Site, p.CA = string(site.YAML()), string(caPEM)
	return p, found.lanA[0].Version, err
}

// foundPorts lists the ports of a new machine by the network on which they answered.
type foundPorts struct{ lanA, lanB, bus, management []replace.PortInfo }

// hasManagementPort reports whether the host's management address is on a separate port.
func hasManagementPort(host config.Host) bool {
	return host.Management.Address != "" && !slices.Contains(host.Addresses(), host.Management.Address)
}

// successorConfig returns the local settings (name, ports and addresses) for the new machine that replaces host. It
// takes the network prefix lengths from this machine's own settings, which the argument here holds.
func successorConfig(here machineConfig, host config.Host, found foundPorts) (machineConfig, error) {
	c := machineConfig{Version: configVersion, Name: host.Name}
	for _, l := range []struct {
		name, address string
		found         []replace.PortInfo
		here          port
		to            *port
	}{{"LAN A", host.LanA, found.lanA, here.LanA, &c.LanA}, {"LAN B", host.LanB, found.lanB, here.LanB, &c.LanB}} {
		if l.address == "" {
			continue
		}
		if len(l.found) != 1 {
			return c, fmt.Errorf("network %s reaches %d ports of the new machine instead of one; "+
				"check that the networks are not connected to each other", l.name, len(l.found))
		}
		network, err := netip.ParsePrefix(l.here.Address)
		if err != nil {
			return c, fmt.Errorf("%s: this host has no address on that LAN from which to take the prefix length: %w",
				l.name, err)
		}
		*l.to = port{MAC: l.found[0].MAC, Address: fmt.Sprintf("%s/%d", l.address, network.Bits())}
	}
	if host.BusBridge != "" {
		c.Bus.Bridge = host.BusBridge
		if len(found.bus) == 1 {
			c.Bus.MAC = found.bus[0].MAC
		}
		if network, err := netip.ParsePrefix(here.Bus.Address); err == nil && host.BusAddress != "" {
			c.Bus.Address = fmt.Sprintf("%s/%d", host.BusAddress, network.Bits())
		}
	}
	if network, err := netip.ParsePrefix(here.Management.Address); err == nil && len(found.management) == 1 {
		c.Management = port{found.management[0].MAC, fmt.Sprintf("%s/%d", host.Management.Address, network.Bits())}
	}
	return c, c.check()
}

// setCertificate stores a pasted certificate. If the certificate is for the new machine that this host is setting up,
// it sends it there instead.
func (m *machine) setCertificate(out io.Writer, args []string) error {
	text := args[len(args)-1]
	r := m.replacing.Load()
	if r == nil || subject(text) != r.host {
		return setPEM("")(out, args)
	}
	ctx, cancel := context.WithTimeout(context.Background(), replaceTimeout)
	defer cancel()
	message, err := r.partner.Certify(ctx, text)
	if err != nil {
		return err
	}
	m.replacing.Store(nil)
	m.log.Info("sent the certificate to the new machine", "host", r.host)
	_, err = fmt.Fprint(out, message)
	return err
}

// subject returns the common name of a PEM certificate, or "" if text is not a certificate.
func subject(text string) string {
	block, _ := pem.Decode([]byte(text))
	if block == nil {
		return ""
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return ""
	}
	return cert.Subject.CommonName
}

// startPairing lets an existing host set up this new machine over the LAN, as the replacement of a lost host. It does
// nothing if this machine already belongs to a site.
func (m *machine) startPairing(ctx context.Context) {
	ctx, m.stopPairing = context.WithCancel(ctx)
	if _, _, err := loadSite(); err == nil || m.problem != nil {
		return
	}
	m.code = replace.NewCode()
	go func() {
		for _, p := range physicalPorts() {
			if err := command("", "ip", "link", "set", "dev", p.Name, "up"); err != nil {
				m.log.Warn("cannot bring up a port; other hosts will not find this machine on it", "port",
					p.Name, "error", err)
			}
		}
		if err := replace.Serve(ctx, m.code, runningVersion(), newcomer{m}); err != nil && ctx.Err() == nil {
			m.log.Error("cannot listen for setup over the LAN; set this machine up at the console", "error", err)
		}
	}()
}

// pairingHint returns the line of the console greeting that shows the pairing code with which another host can set up
// this machine, or "" if there is no such code.
func (m *machine) pairingHint() string {
	if m.code == "" {
		return ""
	}
	return fmt.Sprintf("\nTo replace a lost host with this machine, "+
		"run `replace HOST %s` at the console of its partner.", m.code)
}

// newcomer implements replace.Machine, through which an existing host sets up this new machine over the LAN.
type newcomer struct{ m *machine }

func (n newcomer) Take(p replace.Place) (string, error) {
	c, err := parseConfig(p.Machine)
	if err != nil {
		return "", err
	}
	site, err := config.Parse("site.yaml", []byte(p.Site))
	if err != nil {
		return "", err
	}
	if _, ok := site.Host(c.Name); !ok {
		return "", fmt.Errorf("the configuration has no host %s", c.Name)
	}
	if err := pki.CheckCertificate(configDir+"/pki", "ca", []byte(p.CA)); err != nil {
		return "", err
	}
	n.m.log.Warn("another host has sent this machine the configuration of the lost host that it replaces",
		"site", site.Site, "host", c.Name)
	changes := watchSettings(true)
	defer func() {
		n.m.enter(setupUser, trail.Entry{
			Category: trail.Configuration, Action: "machine/pair", Result: trail.Done, Origin: "pairing code",
			Changes: changes(),
		})
	}()
	if err := errors.Join(atomicfile.Write(configDir+"/pki/ca.crt", []byte(p.CA), 0o644), writeConfig(configFile, c),
		config.Setup(config.DefaultHostFile, site, true)); err != nil {
		return "", err
	}
	return requestFor(c)
}

func (n newcomer) Certify(certificate string) (string, error) {
	var message strings.Builder
	if err := setPEM("")(&message, []string{certificate}); err != nil {
		return "", err
	}
	if c := draft(); c.Bus.Bridge != "" && c.Bus.MAC == "" {
		return fmt.Sprintf("%[1]s has its certificate, but its station bus ports could not be detected. "+
			"At its console, run `bus PORT %[2]s` (or `bus PORT PORT %[2]s` for PRP), then `start`.\n",
			c.Name, c.Bus.Bridge), nil
	}
	if err := checkSetup(&message); err != nil {
		return "", err
	}
	// send the response first, because applying the setup takes the network ports down
	time.AfterFunc(responseDelay, n.m.applySetup)
	return message.String(), nil
}
