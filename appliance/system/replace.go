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
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/host/atomicfile"
	"bumpless/appliance/pki"
	"bumpless/appliance/system/replace"
)

// replaceWait bounds the search in three networks, and all that follows.
const replaceWait = 2 * time.Minute

// replacement is a new machine that this host has given a lost host's place, and that waits for its
// certificate.
type replacement struct {
	host    string
	partner *replace.Partner
}

// replaceHost gives a lost host's place to the new machine that has the code. Nothing is sent, and
// nothing changes in the site, before that machine is found and the site agrees.
func (m *machine) replaceHost(backend api.Conn, by api.Caller) func(io.Writer, []string) error {
	return func(out io.Writer, args []string) error {
		if len(args) < 2 {
			return errors.New("say `replace HOST CODE`; the new machine's console shows the code")
		}
		site, _, err := belongs()
		if err != nil {
			return err
		}
		host, ok := site.Host(args[0])
		if !ok {
			return fmt.Errorf("the site file has no host %.60q", args[0])
		}
		code, err := replace.ParseCode(strings.Join(args[1:], ""))
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(context.Background(), replaceWait)
		defer cancel()
		order := api.MemberRequest{Host: host.Name, Reason: "by a new machine in the LAN", DryRun: true}
		if _, err := api.ReplaceHost.Call(ctx, backend, order); err != nil {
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
		order.DryRun = false
		if _, err := api.ReplaceHost.Call(ctx, backend, order); err != nil {
			return err
		}
		request, err := partner.Give(ctx, place)
		m.log.Warn("a new machine gets the place of a lost host", "host", host.Name, "by", by.Name, "error", err)
		if err != nil {
			return err
		}
		m.replacing.Store(&replacement{host.Name, partner})
		fmt.Fprintf(out, "The new machine has the place of %[1]s, and needs a certificate. Save this as %[1]s.request:\n%[2]s"+
			"Where the site's authority is, remove the old %[1]s.crt and say `bumpless pki sign FOLDER %[1]s.request`.\n"+
			"Then say `certificate`, here or there, and paste %[1]s.crt: the new machine starts.\n", host.Name, request)
		if here := runningVersion(); version != here {
			fmt.Fprintf(out, "It runs version %s, this host %s: `bumpless update` brings it to the same one.\n", version, here)
		}
		return nil
	}
}

// placeFor a host's new machine: this host's own files, and the ports by which the machine is
// reached in each network.
func placeFor(ctx context.Context, partner *replace.Partner, host config.Host) (p replace.Place, version string, err error) {
	here, err := readConfig(configFile)
	if err != nil {
		return p, "", err
	}
	var found foundPorts
	if here.Bus.Bridge != "" && here.Bus.MACB == "" && host.BusBridge != "" {
		found.bus, _ = partner.Find(ctx, here.Bus.Bridge) // a person can name the port
	}
	if host.LanB != "" {
		if found.lanB, err = partner.Find(ctx, lanBName); err != nil {
			return p, "", fmt.Errorf("LAN B: %w", err)
		}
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
	site, _, err := belongs()
	if err != nil {
		return p, "", err
	}
	authority, err := os.ReadFile(configDir + "/pki/ca.crt")
	p.Site, p.CA = string(site.YAML()), string(authority)
	return p, found.lanA[0].Version, err
}

// foundPorts of a new machine, by the network in which they answered.
type foundPorts struct{ lanA, lanB, bus []replace.Own }

// successorConfig is the machine file of a lost host's new machine. The networks' sizes are those
// of the partner, here.
func successorConfig(here machineConfig, host config.Host, found foundPorts) (machineConfig, error) {
	c := machineConfig{Version: configVersion, Name: host.Name}
	for _, l := range []struct {
		name, address string
		found         []replace.Own
		here          port
		to            *port
	}{{"LAN A", host.LanA, found.lanA, here.LanA, &c.LanA}, {"LAN B", host.LanB, found.lanB, here.LanB, &c.LanB}} {
		if l.address == "" {
			continue
		}
		if len(l.found) != 1 {
			return c, fmt.Errorf("%s reaches %d ports of the new machine, and one is its port there: are two networks connected with each other?", l.name, len(l.found))
		}
		network, err := netip.ParsePrefix(l.here.Address)
		if err != nil {
			return c, fmt.Errorf("%s: this host has no address there whose network the new machine could share: %w", l.name, err)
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
	return c, c.check()
}

// setCertificate of this host, or of the new machine that it sets up.
func (m *machine) setCertificate(out io.Writer, args []string) error {
	text := args[len(args)-1]
	r := m.replacing.Load()
	if r == nil || subject(text) != r.host {
		return setPEM("")(out, args)
	}
	ctx, cancel := context.WithTimeout(context.Background(), replaceWait)
	defer cancel()
	said, err := r.partner.Certify(ctx, text)
	if err != nil {
		return err
	}
	m.replacing.Store(nil)
	m.log.Info("the new machine has its certificate", "host", r.host)
	_, err = fmt.Fprint(out, said)
	return err
}

// subject of a certificate, "" where the text is none.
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

// awaitPlace lets the partner of a lost host set this machine up, until it belongs to a site.
func (m *machine) awaitPlace(ctx context.Context) {
	ctx, m.settled = context.WithCancel(ctx)
	if _, _, err := belongs(); err == nil || m.problem != nil {
		return
	}
	m.code = replace.NewCode()
	go func() {
		for _, p := range physicalPorts() {
			if err := command("", "ip", "link", "set", "dev", p.Name, "up"); err != nil {
				m.log.Warn("a partner does not find this port", "port", p.Name, "error", err)
			}
		}
		if err := replace.Serve(ctx, m.code, runningVersion(), newcomer{m}); err != nil && ctx.Err() == nil {
			m.log.Error("no partner can set this machine up", "error", err)
		}
	}()
}

// offer is what a new machine's console says of this.
func (m *machine) offer() string {
	if m.code == "" {
		return ""
	}
	return fmt.Sprintf("\nIn the place of a lost host: say `replace HOST %s` at its partner's console.", m.code)
}

// newcomer is this machine for a partner (replace.Machine).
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
		return "", fmt.Errorf("the site file has no host %s", c.Name)
	}
	if err := pki.CheckCertificate(configDir+"/pki", "ca", []byte(p.CA)); err != nil {
		return "", err
	}
	n.m.log.Warn("a partner gives this machine its place", "site", site.Site, "host", c.Name)
	if err := errors.Join(atomicfile.Write(configDir+"/pki/ca.crt", []byte(p.CA), 0o644), writeConfig(configFile, c),
		config.Setup(config.DefaultHostFile, site, true)); err != nil {
		return "", err
	}
	return requestFor(c)
}

func (n newcomer) Certify(certificate string) (string, error) {
	var said strings.Builder
	if err := setPEM("")(&said, []string{certificate}); err != nil {
		return "", err
	}
	if c := draft(); c.Bus.Bridge != "" && c.Bus.MAC == "" {
		return fmt.Sprintf("%[1]s has its certificate. Which of its ports are on the station bus is not known here: say `bus PORT %[2]s` at its console, or `bus PORT PORT %[2]s` for PRP, then `start`.\n",
			c.Name, c.Bus.Bridge), nil
	}
	if err := complete(&said); err != nil {
		return "", err
	}
	time.AfterFunc(answerWait, n.m.begin) // it takes the networks down
	return said.String(), nil
}
