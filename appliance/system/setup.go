package system

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"bumpless/appliance/config"
	"bumpless/appliance/host/atomicfile"
	"bumpless/appliance/pki"
)

// draft reads what was set up so far.
func draft() machineConfig {
	c, _ := readConfig(configFile) // incomplete until the last command
	c.Version = configVersion
	return c
}

func listPorts(out io.Writer, _ []string) error {
	for _, p := range physicalPorts() {
		link := "no link"
		if b, _ := os.ReadFile("/sys/class/net/" + p.Name + "/carrier"); strings.TrimSpace(string(b)) == "1" {
			link = "link"
		}
		fmt.Fprintf(out, "  %-10s %s  %s\n", p.Name, p.HardwareAddr, link)
	}
	return nil
}

func setName(out io.Writer, args []string) error {
	if len(args) != 1 {
		return errors.New("say `name NAME`")
	}
	if err := config.HostName(args[0]); err != nil {
		return err
	}
	c := draft()
	c.Name = args[0]
	return writeConfig(configFile, c)
}

func setLAN(of func(*machineConfig) *port) func(io.Writer, []string) error {
	return func(out io.Writer, args []string) error {
		if len(args) != 2 {
			return errors.New("say the port and its address, such as `lan-a eth0 10.1.0.1/24`")
		}
		mac, err := macOf(args[0])
		if err != nil {
			return err
		}
		if _, err := netip.ParsePrefix(args[1]); err != nil {
			return fmt.Errorf("%q is no address with the length of its network's prefix, such as 10.1.0.1/24", args[1])
		}
		c := draft()
		*of(&c) = port{MAC: mac, Address: args[1]}
		return writeConfig(configFile, c)
	}
}

func setBus(out io.Writer, args []string) error {
	if len(args) < 2 || len(args) > 3 {
		return errors.New("say the port and the bridge's name, such as `bus eth2 br-bus`; `bus eth2 eth3 br-bus` is redundant by PRP")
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

// setPEM stores a certificate; that of this host where no name is given.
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

func makeRequest(out io.Writer, _ []string) error {
	text, err := requestFor(draft())
	if err == nil {
		fmt.Fprint(out, text)
	}
	return err
}

// requestFor a host's certificate.
func requestFor(c machineConfig) (string, error) {
	var addresses []net.IP
	for _, p := range []port{c.LanA, c.LanB, c.Bus.port} {
		if prefix, err := netip.ParsePrefix(p.Address); err == nil {
			addresses = append(addresses, prefix.Addr().AsSlice())
		}
	}
	if c.Name == "" || len(addresses) == 0 {
		return "", errors.New("set the name and LAN A first: they stand in the certificate")
	}
	return pki.Request(configDir+"/pki", c.Name, addresses...)
}

// finish checks what was set up, and lets the daemon start.
func (m *machine) finish(out io.Writer, _ []string) error {
	if err := complete(out); err != nil {
		return err
	}
	m.begin()
	return nil
}

// complete tells whether all is there that a host needs, and shows the recovery key once.
func complete(out io.Writer) error {
	site, c, err := belongs()
	if err != nil {
		return err
	}
	for _, name := range []string{"ca.crt", c.Name + ".crt", c.Name + ".key"} {
		if _, err := os.Stat(configDir + "/pki/" + name); err != nil {
			return fmt.Errorf("%s is missing: see `ca`, `csr` and `certificate`", name)
		}
	}
	if err := showRecoveryKeyOnce(out); err != nil {
		return err
	}
	fmt.Fprintf(out, "%s of site %s starts\n", c.Name, site.Site)
	return nil
}

// begin with what was set up: the daemon starts, and the consoles offer its commands.
func (m *machine) begin() {
	m.settled()
	select {
	case m.changed <- struct{}{}:
	default: // told already
	}
	for _, p := range m.ports {
		p.leave()
	}
}
