package system

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/cli/console"
	"bumpless/appliance/config"
	"bumpless/appliance/evidence/trail"
	"bumpless/appliance/system/rescue"
	"bumpless/image/slot"
)

// consoleBaud is the baud rate of the console during setup. Afterwards, the configuration can set another rate.
const consoleBaud = 115200

// serveConsoles starts a console on each serial port that the kernel uses as a console. The consoles run in this
// process, not in the daemon, so they stay available when the daemon is down.
func (m *machine) serveConsoles(ctx context.Context) {
	for _, device := range serialPorts("/sys/class/tty/console/active") {
		m.ports = append(m.ports, &consolePort{device: device, end: make(chan struct{}, 1)})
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
	end    chan struct{} // signals the current console session to end
	shell  atomic.Bool   // start a root shell after the current session
}

// endSession ends the current console session, so that the next one offers the updated commands.
func (p *consolePort) endSession() {
	select {
	case p.end <- struct{}{}:
	default: // already signalled
	}
}

// serialPorts returns the serial devices listed in the sysfs file at path, or /dev/ttyS0 if there are none.
func serialPorts(path string) (list []string) {
	b, _ := os.ReadFile(path)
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

// serveConsole runs one console session. It returns when the set of available commands has changed.
func (m *machine) serveConsole(ctx context.Context, p *consolePort) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		select {
		case <-p.end:
			stop()
		case <-ctx.Done():
		}
	}()
	site, host, err := loadSite()
	if err != nil {
		console.ServeAppliance(ctx, p.device, consoleBaud, nil, func(config.User) console.Appliance {
			hint := *cmp.Or(m.setupHint.Load(), new(""))
			return m.withDataWarning(console.Appliance{
				Prompt: "setup",
				Greeting: "Bumpless: this host belongs to no site yet. " +
					"Run `site create NAME` or `site join TOKEN`; `help` lists all commands." + hint,
				Commands: m.thenLogIn(m.audited(setupUser, p, m.setupCommands(p, setupUser))),
			})
		}, m.log)
		return
	}
	// The console starts again, with a new login, when its users or its settings change.
	first := true
	followSite(ctx, loadSite, []siteSetting{{
		value: func(s config.Site, h config.Host) any { return []any{s.Users, s.Access, h.Console} },
		apply: func(context.Context, config.Site, config.Host) {
			if !first {
				stop()
			}
			first = false
		},
	}})
	gate := newConsoleGate(site, m.trail, m.log)
	open := func(who config.User) console.Appliance {
		return m.withDataWarning(m.siteConsole(site, host, who, p, gate))
	}
	login := console.NewLogin(config.NewLive(site), host.Name, gate.logIn)
	console.ServeAppliance(ctx, p.device, host.Console.Baud, login, open, m.log)
}

// siteConsole returns the console of a host that belongs to a site. who is the logged-in user, or empty if the console
// needs no login.
func (m *machine) siteConsole(
	site config.Site, host config.Host, who config.User, p *consolePort, gate consoleGate,
) console.Appliance {
	id := console.Identity{Site: site.Site, Host: host.Name, Role: host.Console.Role, Notice: site.Access.NoticeText()}
	caller := id.Caller(who)
	a := console.Appliance{
		Prompt:   host.Name,
		Greeting: id.Greeting(who),
		Backend:  rpc.NewLocalClientAs(config.SocketPath(site), caller),
	}
	a.Commands = append(m.setupCommands(p, caller), console.Command{
		Use:   "apply-config",
		Short: "paste a site file to replace the cluster's configuration",
		Text:  true,
		Run:   applyConfig(a.Backend),
	})
	a.Commands = gate.guard(caller, m.audited(caller, p, a.Commands))
	return a
}

// withDataWarning adds a warning to the console's greeting if the data partition is unusable.
func (m *machine) withDataWarning(a console.Appliance) console.Appliance {
	if m.problem == nil {
		return a
	}
	a.Greeting += fmt.Sprintf("\nThe data partition cannot be used, "+
		"so changes are kept in memory and are lost at the next boot: %v", m.problem)
	if p, err := dataPartition(nil); err == nil && p.Encrypted() {
		a.Greeting += "\nRun `unlock KEY` with the recovery key that was shown when this host was set up."
	}
	a.Greeting += "\nTo erase the partition and create a new one, run `factory-reset yes`."
	return a
}

// plainCommands returns the read-only console commands that every role may use.
func (m *machine) plainCommands() []console.Command {
	return []console.Command{
		{
			Use:   "versions",
			Short: "show the installed versions and the cause of the last restart",
			Run: func(out io.Writer, _ []string) error {
				_, err := fmt.Fprintln(out, versions())
				return err
			},
		},
		{
			Use:   "data",
			Short: "show whether the data partition is encrypted and how it is unlocked",
			Run: func(out io.Writer, _ []string) error {
				p, err := dataPartition(nil)
				if err == nil {
					_, err = fmt.Fprintln(out, p.Protection())
				}
				return err
			},
		},
		{Use: "log [LINES]", Short: "show the last lines of the system log", Run: m.printLog},
	}
}

// setupCommands returns the console commands that configure and maintain this machine. who is the caller to log.
func (m *machine) setupCommands(p *consolePort, who api.Caller) []console.Command {
	return append([]console.Command{
		{
			Use:      "site create NAME",
			Short:    "make this machine the first server of a new site; --help lists the flags",
			Converse: m.converse,
		},
		{Use: "site join TOKEN", Short: "make this machine a host of a site, or replace a host", Converse: m.converse},
		{Use: "ports", Short: "list the network ports with their MAC address and link state", Run: listPorts},
		{
			Use:   "lan-a PORT ADDRESS/LENGTH",
			Short: "set the port and address for LAN A, such as eth0 10.1.0.1/24",
			Run:   setLAN(func(c *machineConfig) *port { return &c.LanA }),
		},
		{
			Use:   "lan-b PORT ADDRESS/LENGTH",
			Short: "set the port and address for LAN B",
			Run:   setLAN(func(c *machineConfig) *port { return &c.LanB }),
		},
		{
			Use:   "management PORT ADDRESS/LENGTH",
			Short: "set the port and address for the management network",
			Run:   setLAN(func(c *machineConfig) *port { return &c.Management }),
		},
		{
			Use:   "bus PORT [PORT] BRIDGE",
			Short: "set the station bus port (two for PRP) and the site file's bus_bridge",
			Run:   setBus,
		},
		{Use: "ca", Short: "paste a new ca.crt of an offline CA", Text: true, Run: setPEM("ca")},
		{
			Use:   "file NAME",
			Short: "paste a certificate or a secret that the configuration names as " + filesDir + "/NAME",
			Text:  true,
			Run:   setFile(filesDir),
		},
		{Use: "csr", Short: "print this host's certificate request for `bumpless pki sign`", Run: makeRequest},
		{Use: "certificate", Short: "paste this host's renewed certificate", Text: true, Run: setPEM("")},
		{Use: "start", Short: "apply changed ports, and restart the daemon", Run: m.finish},
		{
			Use:   "factory-reset yes",
			Short: "erase this host's configuration, keys, logs and data, and reboot",
			Run:   m.factoryReset,
		},
		{
			Use:   "recovery-key",
			Short: "show the key that unlocks the data partition if the TPM cannot",
			Run:   showRecoveryKey,
		},
		{
			Use:   "unlock KEY",
			Short: "unlock the data partition with the recovery key, after a main board swap",
			Run:   m.unlock,
		},
		{
			Use:   "firmware-update",
			Short: "run before a firmware update, so that the TPM still unlocks the data partition",
			Run:   expectChange,
		},
		{
			Use:   "secure-boot",
			Short: "enable Secure Boot, so that the firmware boots only signed releases",
			Run:   enrollKeys,
		},
		{Use: "reboot", Short: "reboot this host", Run: m.whenIdle(func() error { return m.restart(slot.Requested) })},
		{Use: "poweroff", Short: "power off this host", Run: m.whenIdle(powerOff)},
		{
			Use:   "rescue",
			Short: "open a root shell on this port after you press the power button",
			Run:   m.rescue(p, who.Name),
		},
		{
			Use:   "install FILE [retry] [downgrade]",
			Short: "install an update bundle from the guests' disk and reboot into it",
			Run:   m.installFile,
		},
	}, append(m.faultCommands(), m.plainCommands()...)...)
}

// pressTimeout is how long `rescue` waits for the power button.
const pressTimeout = 30 * time.Second

// rescue returns a console command that opens a root shell on port p. The user must first prove physical presence by
// pressing the power button. The daemon and the guests keep running.
func (m *machine) rescue(p *consolePort, who string) func(io.Writer, []string) error {
	return func(out io.Writer, _ []string) error {
		button, err := rescue.Listen(rescue.Buttons("/sys", "/dev"))
		if err != nil {
			return err
		}
		defer button.Close()
		if !m.rescuing.TryLock() { // one button press must authorize only one port
			return errors.New("a user on another serial port is waiting for the power button; " +
				"do not press it until you know who that is")
		}
		defer m.rescuing.Unlock()
		fmt.Fprintf(out, "Briefly press this machine's power button within %.0f s. Do not hold it down: "+
			"that cuts the power.\n", pressTimeout.Seconds())
		m.log.Warn("rescue shell: requested", "by", who, "port", p.device)
		ctx, cancel := context.WithTimeout(context.Background(), pressTimeout)
		defer cancel()
		if err := button.Await(ctx); err != nil {
			m.log.Warn("rescue shell: refused", "by", who, "port", p.device, "error", err)
			return err
		}
		m.log.Warn("rescue shell: the power button was pressed", "by", who, "port", p.device)
		fmt.Fprintf(out, "You are root. Type `exit` to leave; the shell also closes after %.0f idle minutes. "+
			"/ is read-only, and this host's data is in /data.\n", rescue.Idle.Minutes())
		p.shell.Store(true)
		time.AfterFunc(responseDelay, p.endSession)
		return nil
	}
}

// serveShell runs a root shell on the port if `rescue` has authorized one, and returns when the shell exits.
func (m *machine) serveShell(p *consolePort) {
	if !p.shell.Swap(false) {
		return
	}
	err := rescue.Shell(p.device)
	m.enter(api.Caller{Name: "root", Role: api.Engineer}, trail.Entry{
		Category: trail.Access, Action: "console/rescue-exit", Result: trail.Done, Origin: p.origin(),
	})
	m.log.Warn("rescue shell: exited", "port", p.device, "status", err)
}
