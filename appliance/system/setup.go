package system

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"

	"bumpless/appliance/config"
	"bumpless/appliance/host/atomicfile"
	"bumpless/appliance/identity/pki"
)

// draft returns the host name and network ports that the operator has entered at the setup console so far, even if they
// are incomplete.
func draft() machineConfig {
	c, _ := readConfig(configFile) // validation fails until the setup is complete
	c.Version = configVersion
	return c
}

func listPorts(out io.Writer, _ []string) error {
	if _, _, err := loadSite(); err != nil { // a port of a running host may be down on purpose
		if err := raisePorts(context.Background()); err != nil {
			fmt.Fprintln(out, err)
		}
	}
	for _, p := range physicalPorts() {
		link := "no link"
		if p.Flags&net.FlagRunning != 0 {
			link = "link"
		}
		fmt.Fprintf(out, "  %-10s %s  %s\n", p.Name, p.HardwareAddr, link)
	}
	return nil
}

func setLAN(of func(*machineConfig) *port) func(io.Writer, []string) error {
	return func(out io.Writer, args []string) error {
		if len(args) != 2 {
			return errors.New("give the port and its address, such as `lan-a eth0 10.1.0.1/24`")
		}
		mac, err := macOf(args[0])
		if err != nil {
			return err
		}
		if _, err := netip.ParsePrefix(args[1]); err != nil {
			return fmt.Errorf("%q is not an address with a prefix length, such as 10.1.0.1/24", args[1])
		}
		c := draft()
		*of(&c) = port{MAC: mac, Address: args[1]}
		if m := c.Management.MAC; m != "" && slices.Contains([]string{c.LanA.MAC, c.LanB.MAC, c.Bus.MAC, c.Bus.MACB}, m) {
			return errors.New("the management network needs a port of its own; to use a LAN instead, " +
				"give that LAN's address as hosts[].management.address in the site file")
		}
		return writeConfig(configFile, c)
	}
}

func setBus(out io.Writer, args []string) error {
	if len(args) < 2 || len(args) > 3 {
		return errors.New("give the port and the bridge name, such as `bus eth2 br-bus`, " +
			"or `bus eth2 eth3 br-bus` for PRP")
	}
	var macs [2]string
	for i, name := range args[:len(args)-1] {
		mac, err := macOf(name)
		if err != nil {
			return err
		}
		macs[i] = mac
	}
	if macs[0] == macs[1] {
		return fmt.Errorf("PRP needs two ports, and %s is named twice", args[0])
	}
	bridge := args[len(args)-1]
	if err := config.InterfaceName(bridge); err != nil {
		return err
	}
	c := draft()
	c.Bus = bus{port: port{MAC: macs[0]}, MACB: macs[1], Bridge: bridge}
	return writeConfig(configFile, c)
}

func macOf(name string) (string, error) {
	ports := physicalPorts()
	i := slices.IndexFunc(ports, func(p net.Interface) bool { return p.Name == name })
	if i < 0 {
		return "", fmt.Errorf("no port is called %q; `ports` lists them", name)
	}
	return ports[i].HardwareAddr.String(), nil
}

// setPEM returns a console command that stores a pasted certificate as NAME.crt. An empty name means this host.
func setPEM(name string) func(io.Writer, []string) error {
	return func(out io.Writer, args []string) error {
		name := name
		if name == "" {
			name = draft().Name
		}
		text := args[len(args)-1]
		if err := pki.CheckCertificate(configDir+"/pki", name, []byte(text)); err != nil {
			return err
		}
		return atomicfile.Write(configDir+"/pki/"+name+".crt", []byte(text), 0o644)
	}
}

// filesDir holds the certificates and secrets of other systems, such as a syslog server or a fence device.
const filesDir = configDir + "/files"

var fileName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,63}$`)

// setFile returns a console command that stores a pasted file in dir, where only root can read it.
func setFile(dir string) func(io.Writer, []string) error {
	return func(out io.Writer, args []string) error {
		if len(args) != 2 || !fileName.MatchString(args[0]) {
			return errors.New("want a NAME of 1 to 64 letters, digits, '.', '_' and '-' that starts with no symbol")
		}
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
		if err := atomicfile.Write(dir+"/"+args[0], []byte(args[1]), 0o600); err != nil {
			return err
		}
		fmt.Fprintf(out, "stored %s/%s on this host\n", dir, args[0])
		return nil
	}
}

func makeRequest(out io.Writer, _ []string) error {
	text, err := requestFor(draft())
	if err == nil {
		fmt.Fprint(out, text)
	}
	return err
}

// requestFor returns a certificate request in PEM for the host's name and addresses.
func requestFor(c machineConfig) (string, error) {
	var addresses []net.IP
	for _, p := range []port{c.LanA, c.LanB, c.Bus.port} {
		if prefix, err := netip.ParsePrefix(p.Address); err == nil {
			addresses = append(addresses, prefix.Addr().AsSlice())
		}
	}
	if c.Name == "" || len(addresses) == 0 {
		return "", errors.New("this machine is not a host yet: `site create` and `site join` print its first request")
	}
	return pki.Request(configDir+"/pki", c.Name, addresses...)
}

// finish checks the setup and starts the daemon.
func (m *machine) finish(out io.Writer, _ []string) error {
	if err := checkSetup(out); err != nil {
		return err
	}
	m.restartDaemon()
	m.endSessions()
	return nil
}

// checkSetup returns an error if the configuration or a certificate is missing. Otherwise it shows the recovery key
// once and announces the start.
func checkSetup(out io.Writer) error {
	site, c, err := loadSite()
	if err != nil {
		return err
	}
	for _, name := range []string{"ca.crt", c.Name + ".crt", c.Name + ".key"} {
		if _, err := os.Stat(configDir + "/pki/" + name); err != nil {
			return fmt.Errorf("file %s is missing: create it with the command `ca`, `csr` or `certificate`", name)
		}
	}
	if err := showRecoveryKeyOnce(out); err != nil {
		return err
	}
	fmt.Fprintf(out, "%s of site %s starts\n", c.Name, site.Site)
	return nil
}

// restartDaemon starts the daemon with the new setup.
func (m *machine) restartDaemon() {
	select {
	case m.changed <- struct{}{}:
	default: // already signalled
	}
}

// endSessions restarts the consoles, which then offer the commands that fit the machine's state.
func (m *machine) endSessions() {
	for _, p := range m.ports {
		p.endSession()
	}
}
