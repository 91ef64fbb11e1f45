package system

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/cli/console"
	"bumpless/appliance/config"
	"bumpless/appliance/system/rescue"
	"bumpless/image/slot"
)

// consoleBaud is the rate of the setup console. The site file may name another one
// for the operator's console.
const consoleBaud = 115200

// serveConsoles serves each serial port that the kernel speaks to, for the life of
// the host. The daemon serves none: the console is there when the daemon is not.
func (m *machine) serveConsoles(ctx context.Context) {
	for _, device := range serialPorts("/sys/class/tty/console/active") {
		m.ports = append(m.ports, &consolePort{device: device, left: make(chan struct{}, 1)})
	}
	for _, p := range m.ports {
		go func() {
			for ctx.Err() == nil {
				m.serveConsole(ctx, p)
				m.serveShell(p)
			}
		}()
	}
}

// consolePort is a serial port with its console.
type consolePort struct {
	device string
	left   chan struct{} // the console that is served just now is to end
	shell  atomic.Bool   // root's shell comes next
}

// leave the console: what it offers has changed.
func (p *consolePort) leave() {
	select {
	case p.left <- struct{}{}:
	default: // told already
	}
}

// serialPorts of the kernel's consoles; the first one of a PC where it has none.
func serialPorts(active string) (list []string) {
	b, _ := os.ReadFile(active)
	for _, name := range strings.Fields(string(b)) {
		if strings.HasPrefix(name, "ttyS") || strings.HasPrefix(name, "ttyUSB") {
			list = append(list, "/dev/"+name)
		}
	}
	if len(list) == 0 {
		list = []string{"/dev/ttyS0"}
	}
	return list
}

// serveConsole returns when what the console offers has changed.
func (m *machine) serveConsole(ctx context.Context, p *consolePort) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		select {
		case <-p.left:
			stop()
		case <-ctx.Done():
		}
	}()
	site, host, err := belongs()
	if err != nil {
		console.ServeAppliance(ctx, p.device, consoleBaud, nil, func(config.User) console.Appliance {
			return m.warned(console.Appliance{Prompt: "setup", Greeting: "Bumpless: this host belongs to no site yet. `help` lists what to do, in order." + m.offer(),
				Commands: m.setupCommands(p, api.Caller{Name: "setup", Role: api.Engineer})})
		}, m.log)
		return
	}
	// The console starts again, with a new login, when its users or its settings change.
	first := true
	followSite(ctx, belongs, []siteSetting{{
		value: func(s config.Site, h config.Host) any { return []any{s.Users, h.Console} },
		apply: func(context.Context, config.Site, config.Host) {
			if !first {
				stop()
			}
			first = false
		},
	}})
	open := func(who config.User) console.Appliance { return m.warned(m.siteConsole(site, host, who, p)) }
	console.ServeAppliance(ctx, p.device, host.Console.Baud, console.NewLogin(config.NewLive(site), host.Name, m.log), open, m.log)
}

// siteConsole of a host that belongs to a site, for a person or for whoever sits there.
func (m *machine) siteConsole(site config.Site, host config.Host, who config.User, p *consolePort) console.Appliance {
	caller := console.Identity{Host: host.Name, Role: host.Console.Role}.Caller(who)
	a := console.Appliance{Prompt: host.Name,
		Greeting: fmt.Sprintf("Bumpless, site %s, host %s. You act as %s; `help` lists the commands.", site.Site, host.Name, caller.Role),
		Backend:  rpc.NewLocalClientAs(config.SocketPath(site), caller)}
	if !slices.Contains(installers, caller.Role) {
		a.Commands = m.plainCommands()
		return a
	}
	a.Commands = append(m.setupCommands(p, caller), console.Command{Use: "replace HOST CODE", Short: "set up a new machine in the place of a lost host; its console shows the code",
		Run: m.replaceHost(a.Backend, caller)},
		console.Command{Use: "apply-config", Short: "paste a site file to replace the cluster's configuration", Text: true, Run: applyConfig(a.Backend)})
	return a
}

// warned says what is wrong with the data partition.
func (m *machine) warned(a console.Appliance) console.Appliance {
	if m.problem == nil {
		return a
	}
	a.Greeting += fmt.Sprintf("\nThe data partition cannot be used, and memory takes its place until the next start: %v", m.problem)
	if p, err := dataPartition(nil); err == nil && p.Encrypted() {
		a.Greeting += "\n`unlock KEY` opens it with the recovery key that was shown when this host was set up."
	}
	a.Greeting += "\n`factory-reset yes` makes a new one."
	return a
}

// installers are the roles that may change what this machine is.
var installers = []string{"ENGINEER", "INSTALLER"}

// plainCommands are for everybody at the console.
func (m *machine) plainCommands() []console.Command {
	return []console.Command{
		{Use: "versions", Short: "what is installed, and how the last run ended", Run: func(out io.Writer, _ []string) error {
			_, err := fmt.Fprintln(out, versions())
			return err
		}},
		{Use: "data", Short: "whether the data partition is encrypted, and what opens it", Run: func(out io.Writer, _ []string) error {
			p, err := dataPartition(nil)
			if err == nil {
				_, err = fmt.Fprintln(out, p.Protection())
			}
			return err
		}},
		{Use: "log [LINES]", Short: "the newest lines of this machine's log", Run: m.printLog},
	}
}

// setupCommands for whoever may change what this machine is; who it is stands in the log.
func (m *machine) setupCommands(p *consolePort, who api.Caller) []console.Command {
	return append([]console.Command{
		{Use: "ports", Short: "the network ports, with link and address", Run: listPorts},
		{Use: "name NAME", Short: "this host's name in the site file", Run: setName},
		{Use: "lan-a PORT ADDRESS/LENGTH", Short: "the port on LAN A, such as eth0 10.1.0.1/24", Run: setLAN(func(c *machineConfig) *port { return &c.LanA })},
		{Use: "lan-b PORT ADDRESS/LENGTH", Short: "the port on LAN B", Run: setLAN(func(c *machineConfig) *port { return &c.LanB })},
		{Use: "bus PORT [PORT] BRIDGE", Short: "the port on the station bus, two for PRP, and bus_bridge of the site file", Run: setBus},
		{Use: "site [force]", Short: "paste the site file as this host's initial configuration", Text: true, Run: setSite(who.Role == api.Engineer)},
		{Use: "ca", Short: "paste the site's ca.crt", Text: true, Run: setPEM("ca")},
		{Use: "csr", Short: "a request for this host's certificate, for `bumpless pki sign`", Run: makeRequest},
		{Use: "certificate", Short: "paste the certificate that was made of it", Text: true, Run: m.setCertificate},
		{Use: "start", Short: "check everything and start", Run: m.finish},
		{Use: "factory-reset yes", Short: "forget the site, the keys, the log and all data of this host, and restart", Run: m.factoryReset},
		{Use: "recovery-key", Short: "show the key that opens the data partition when the TPM does not", Run: showRecoveryKey},
		{Use: "unlock KEY", Short: "open the data partition with that key, after the main board was replaced", Run: m.unlock},
		{Use: "firmware-update", Short: "say this before one: it may change what the TPM goes by when it opens the data", Run: expectChange},
		{Use: "secure-boot", Short: "let the firmware start nothing but signed releases from now on", Run: enrollKeys},
		{Use: "reboot", Short: "restart this host", Run: m.whenIdle(func() error { return m.restart(slot.Requested) })},
		{Use: "poweroff", Short: "switch this host off", Run: m.whenIdle(powerOff)},
		{Use: "rescue", Short: "root's shell at this port, once the machine's power button is pressed", Run: m.rescue(p, who.Name)},
		{Use: "install FILE [retry]", Short: "install a version from the guests' disk, and restart into it", Run: m.installFile},
	}, append(m.faultCommands(), m.plainCommands()...)...)
}

// pressWait is how long `rescue` waits for the power button.
const pressWait = 30 * time.Second

// rescue opens a shell at this port once somebody has proved to be at the machine. The daemon
// and the guests run on.
func (m *machine) rescue(p *consolePort, who string) func(io.Writer, []string) error {
	return func(out io.Writer, _ []string) error {
		button, err := rescue.Listen(rescue.Buttons("/sys", "/dev"))
		if err != nil {
			return err
		}
		defer button.Close()
		if !m.rescuing.TryLock() { // one press opens one port
			return errors.New("somebody at another port of this machine waits for the power button: do not press it before you know who")
		}
		defer m.rescuing.Unlock()
		fmt.Fprintf(out, "Press this machine's power button within %.0f s, and let it go at once: held down, it cuts the power.\n", pressWait.Seconds())
		m.log.Warn("rescue shell: asked for", "by", who, "port", p.device)
		ctx, cancel := context.WithTimeout(context.Background(), pressWait)
		defer cancel()
		if err := button.Await(ctx); err != nil {
			m.log.Warn("rescue shell: refused", "by", who, "port", p.device, "error", err)
			return err
		}
		m.log.Warn("rescue shell: the power button was pressed", "by", who, "port", p.device)
		fmt.Fprintf(out, "You are root. `exit` leaves, and so do %.0f minutes without a word. / is read-only, /data is this host's.\n", rescue.Idle.Minutes())
		p.shell.Store(true)
		time.AfterFunc(answerWait, p.leave)
		return nil
	}
}

// serveShell where one was asked for, until it ends.
func (m *machine) serveShell(p *consolePort) {
	if !p.shell.Swap(false) {
		return
	}
	err := rescue.Shell(p.device)
	m.log.Warn("rescue shell: it has ended", "port", p.device, "status", err)
}
