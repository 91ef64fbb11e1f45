package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/mergingunit"
	"bumpless/appliance/testbed/refsite"
)

// site is what the menu operates. The exported methods are refsite's.
type site interface {
	On(host string) bool
	PowerOn(host string) error
	PowerCut(host string) error
	SetDiskWarnings(host string, bits byte) error
	Hang(guest string) error

	setCable(host, network string, plugged bool) error
	// injectFault returns which protections tripped, and when.
	injectFault() string
	// publisher returns the host from which the guest publishes on the station bus, or "" if the guest is silent.
	publisher(guest string) string
	// webLink returns a login link that works outside the namespaces.
	webLink(host string) (api.WebLink, error)
	status(via string) (string, error)
	// forget drops old recordings, so that the memory does not grow.
	forget() error
}

// menu runs the user's commands, and looks after the site between them.
type menu struct {
	site   site
	out    io.Writer
	laptop string // the shell command that runs bumpless as the laptop
	began  time.Time

	cut        map[string]bool   // hosts whose power the user has cut
	publishers map[string]string // by guest, as last printed
	page       string            // the host of the last login link
	problem    string            // the last error of tend

	mu     sync.Mutex // guards pulled, which laptops read
	pulled map[cable]bool
}

type cable struct{ host, network string }

func newMenu(s site, out io.Writer, laptop string) *menu {
	return &menu{
		site: s, out: out, laptop: laptop, began: time.Now(),
		cut: map[string]bool{}, publishers: map[string]string{}, pulled: map[cable]bool{},
	}
}

// parameter is an argument of an entry, with its valid values.
type parameter struct {
	name   string
	values []string
}

var (
	aHost       = parameter{"HOST", refsite.Hosts}
	aServer     = parameter{"SERVER", []string{refsite.HostA, refsite.HostB}}
	aCable      = parameter{"CABLE", []string{"lan-a", "lan-b", "bus"}}
	aProtection = parameter{"GUEST", refsite.Protections}

	networks = map[string]string{"lan-a": testbed.LANA, "lan-b": testbed.LANB, "bus": testbed.Bus}
)

// entry is a command of the menu.
type entry struct {
	name       string
	parameters []parameter
	about      string
	run        func(m *menu, args []string) error
	watch      string // what to watch for afterwards
}

var errQuit = errors.New("quit")

func entries() []entry {
	return []entry{{
		name: "fault", about: "inject a fault current, and show which protections trip",
		run: func(m *menu, _ []string) error {
			m.logf("FAULT of %d kA: %s", mergingunit.FaultA/1000, m.site.injectFault())
			return nil
		},
	}, {
		name: "cut", parameters: []parameter{aHost}, about: "cut a host's power", run: (*menu).cutPower,
		watch: "an alarm names the host, and a protection on another server still trips (`fault`).\n" +
			"If the host ran the gateway, the gateway restarts on the other server after about 10 s. That needs two hosts.",
	}, {
		name: "restore", parameters: []parameter{aHost}, about: "restore its power", run: (*menu).restorePower,
		watch: "the host rejoins the site, and a server starts its protection again.",
	}, {
		name: "pull", parameters: []parameter{aHost, aCable}, about: "pull a cable: lan-a, lan-b or bus",
		run: func(m *menu, args []string) error { return m.setCable(args[0], args[1], false) },
		watch: "an alarm names the cable. The loss of one LAN disturbs no guest.\n" +
			"Without the bus, a server's protection cannot trip (`fault`).",
	}, {
		name: "plug", parameters: []parameter{aHost, aCable}, about: "plug it in again",
		run:   func(m *menu, args []string) error { return m.setCable(args[0], args[1], true) },
		watch: "the alarm about the cable clears.",
	}, {
		name: "fail", parameters: []parameter{aServer}, about: "make a server's disk report that it is failing",
		run: func(m *menu, args []string) error {
			return m.report(m.site.SetDiskWarnings(args[0], testbed.DiskReadOnly), "the disk of %s is failing", args[0])
		},
		watch: "the site moves the server's guests to the other server, if that is healthy. They keep running.",
	}, {
		name: "repair", parameters: []parameter{aServer}, about: "repair the disk",
		run: func(m *menu, args []string) error {
			return m.report(m.site.SetDiskWarnings(args[0], 0), "the disk of %s is repaired", args[0])
		},
		watch: "the server is healthy within 20 s. The site then separates the protections again.",
	}, {
		name: "hang", parameters: []parameter{aProtection}, about: "hang a protection: main1 or main2", run: (*menu).hang,
		watch: "the alarm guest.silent appears, and only its partner trips (`fault`). The site then restarts the guest.",
	}, {
		name: "status", about: "show hosts, guests and alarms",
		run: func(m *menu, _ []string) error {
			text, err := m.site.status(m.reachableHost())
			if err == nil {
				m.printf("%s", strings.TrimRight(text, "\n"))
			}
			return err
		},
	}, {
		name: "web", about: "print a new login link", run: func(m *menu, _ []string) error { return m.printLink() },
	}, {
		name: "help", about: "show this menu", run: func(m *menu, _ []string) error { m.help(); return nil },
	}, {
		name: "quit", about: "remove the site, as Ctrl-C does", run: func(*menu, []string) error { return errQuit },
	}}
}

func (e entry) usage() string {
	words := []string{e.name}
	for _, p := range e.parameters {
		words = append(words, p.name)
	}
	return strings.Join(words, " ")
}

func (m *menu) printf(format string, args ...any) { fmt.Fprintf(m.out, format+"\n", args...) }

// logf prints a line with the time since the start.
func (m *menu) logf(format string, args ...any) {
	m.printf("%6.1f s  %s", time.Since(m.began).Seconds(), fmt.Sprintf(format, args...))
}

// report prints the line unless err is set, and returns err.
func (m *menu) report(err error, format string, args ...any) error {
	if err == nil {
		m.logf(format, args...)
	}
	return err
}

func (m *menu) help() {
	m.printf("\nUse the command line in another terminal:\n\n    %s status\n", m.laptop)
	m.printf("Type a command here, such as `cut host-a`. The hosts are %s.\n", strings.Join(refsite.Hosts, ", "))
	for _, e := range entries() {
		m.printf("    %-16s %s", e.usage(), e.about)
	}
	m.printf("")
}

// run serves the commands of in until ctx ends or the user quits. The end of in does not end it.
func (m *menu) run(ctx context.Context, in io.Reader) {
	m.tend()
	m.printf("\nThe site is up.\n")
	m.execute("web")
	m.help()
	lines := make(chan string)
	go func() {
		for r := bufio.NewReader(in); ; {
			line, err := r.ReadSlice('\n') // it splits a line that is too long
			select {
			case lines <- string(line):
			case <-ctx.Done():
				return
			}
			if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
				return
			}
		}
	}()
	for tick := time.Tick(time.Second / 2); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
			m.tend()
		case line := <-lines:
			if quit := m.execute(line); quit {
				return
			}
		}
	}
}

// execute runs one line of input, and prints its result.
func (m *menu) execute(line string) (quit bool) {
	words := strings.Fields(line)
	if len(words) == 0 {
		return false
	}
	e, err := parse(words)
	if err == nil {
		err = e.run(m, words[1:])
	}
	switch {
	case errors.Is(err, errQuit):
		return true
	case err != nil:
		m.printf("error: %v", err)
	case e.watch != "":
		const indent = "          "
		m.printf(indent+"Watch: %s", strings.ReplaceAll(e.watch, "\n", "\n"+indent))
	}
	return false
}

// parse returns the entry that the words call, if its arguments are valid.
func parse(words []string) (entry, error) {
	list := entries()
	i := slices.IndexFunc(list, func(e entry) bool { return e.name == words[0] })
	if i < 0 {
		return entry{}, fmt.Errorf("there is no command %.40q; `help` shows the menu", words[0])
	}
	e, args := list[i], words[1:]
	for i, p := range e.parameters {
		if i >= len(args) || !slices.Contains(p.values, args[i]) {
			return entry{}, fmt.Errorf("type `%s`, where %s is one of %s", e.usage(), p.name, strings.Join(p.values, ", "))
		}
	}
	if len(args) > len(e.parameters) {
		return entry{}, fmt.Errorf("too many words; type `%s`", e.usage())
	}
	return e, nil
}
