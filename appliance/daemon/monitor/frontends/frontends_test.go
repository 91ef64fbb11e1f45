package frontends

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/evidence/trail"
	"bumpless/appliance/frontend"
	"bumpless/appliance/host/child"
	"bumpless/appliance/host/clock"
	"bumpless/migrate/listener"
)

func TestMain(m *testing.M) {
	child.Main(frontend.Program("probe", runProbe))
	os.Exit(m.Run())
}

// runProbe is a front end that answers each connection's line of text, and acts as if an attacker controlled it.
func runProbe(ctx context.Context, env frontend.Env[string]) error {
	for {
		conn, err := env.Listeners[0].Accept()
		if err != nil {
			return err
		}
		var command, argument string
		_, _ = fmt.Fscanln(conn, &command, &argument) // the argument is optional
		var answer any = "ok"
		switch command {
		case "settings":
			answer = env.Settings
		case "pid":
			answer = os.Getpid()
		case "view":
			s, _ := env.Views.Next(ctx, frontend.Snapshot{})
			answer = fmt.Sprint(s.Site, " ", s.Fresh)
		case "report":
			env.Report(argument)
		case "resume":
			var a api.Accepted
			a, err = api.Resume.Call(ctx, env.Conn(argument, "192.0.2.7:1"), api.HostRequest{})
			answer = fmt.Sprint(a.Text, err)
		case "refuse":
			env.Refused(listener.Refusals{Count: 3, From: conn.RemoteAddr(), Reason: errors.New(argument)})
		case "hoard":
			answer = hoard(ctx, env.Conn("", ""))
		}
		fmt.Fprintln(conn, answer)
		conn.Close()
	}
}

// hoard opens watches until the daemon refuses one, and returns their number.
func hoard(ctx context.Context, daemon api.Conn) (opened int) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for ; opened < 10*maxConnections; opened++ {
		ok := make(chan bool, 2)
		go func() {
			_ = api.WatchView.Call(ctx, daemon, api.Nothing{}, func(api.View) { ok <- true }) // it always fails
			ok <- false
		}()
		if !<-ok {
			break
		}
	}
	return opened
}

type probeSite struct {
	*Runner
	t       *testing.T
	address string
}

// startProbe runs the probe. Its settings are the site's name, and the name "off" disables it. The daemon's only view
// has the given age.
func startProbe(t *testing.T, viewAge time.Duration) probeSite {
	port, address := reservePort(t)
	log := slog.New(slog.DiscardHandler)
	mux := api.NewMux(log)
	mux.SetTrail(trail.Open(t.TempDir(), "a", trail.Capacity))
	api.Handle(mux, api.WatchView, func(ctx context.Context, _ api.Caller, _ api.Nothing, send func(api.View)) error {
		send(api.View{Status: api.Status{Site: "north"}, UptimeMs: (clock.Now() - viewAge).Milliseconds()})
		<-ctx.Done()
		return nil
	})
	api.Handle(mux, api.Resume, func(_ context.Context, by api.Caller, _ api.HostRequest) (api.Accepted, error) {
		return api.Accepted{Text: "resumed by " + by.Name}, nil
	})
	r := &Runner{
		Deps: Deps{Log: log, Config: config.NewLive(probeConfig("one")), Self: "a", Alarms: alarm.NewRegistry("a", log)},
		Mux:  mux,
		Spec: Spec{
			Name:     "probe",
			Settings: func(s config.Site, _ config.Host) (any, bool, error) { return s.Site, s.Site != "off", nil },
			Ports:    func(config.Site) []config.ListenPort { return []config.ListenPort{{Protocol: "tcp", Number: port}} },
			Authenticate: func(token string, _ *api.Route) (api.Caller, error) {
				if token != "secret" {
					return api.Caller{}, &api.Refusal{Code: "permission-denied", Text: "unknown token"}
				}
				return api.Caller{Name: "eva", Role: api.Operator}, nil
			},
		},
	}
	done := make(chan error)
	go func() { done <- r.Run(t.Context()) }()
	t.Cleanup(func() { <-done })
	return probeSite{r, t, address}
}

// reservePort returns a port of the loopback address that the kernel gives to no other test, but on which a listener
// with SO_REUSEADDR can be opened.
func reservePort(t *testing.T) (port int, address string) {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { syscall.Close(fd) })
	err = errors.Join(syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1),
		syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	bound, err2 := syscall.Getsockname(fd)
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	port = bound.(*syscall.SockaddrInet4).Port
	return port, fmt.Sprint("127.0.0.1:", port)
}

func probeConfig(name string) config.Site {
	return config.Site{Site: name, Hosts: []config.Host{{Name: "a", Management: config.HostManagement{Address: "127.0.0.1"}}}}
}

// ask returns the probe's answer, or "no answer".
func (p probeSite) ask(command string) string {
	conn, err := net.Dial("tcp", p.address)
	if err != nil {
		return "no answer"
	}
	defer conn.Close()
	fmt.Fprintln(conn, command)
	line, err := bufio.NewReader(conn).ReadString('\n')
	if err != nil {
		return "no answer"
	}
	return strings.TrimSpace(line)
}

func (p probeSite) await(what string, get func() string, want string) {
	p.t.Helper()
	var got string
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if got = get(); strings.Contains(got, want) {
			return
		}
	}
	p.t.Fatalf("%s = %q; want %q", what, got, want)
}

func (p probeSite) expect(command, want string) {
	p.t.Helper()
	p.await(command, func() string { return p.ask(command) }, want)
}

func (p probeSite) alarms() string { return fmt.Sprint(p.Alarms.List()) }

func TestAFrontEndFollowsItsSettingsAndIsRestarted(t *testing.T) {
	p := startProbe(t, 0)
	p.expect("settings", "one")
	pid, err := strconv.Atoi(p.ask("pid"))
	if err != nil || pid == os.Getpid() {
		t.Fatalf("the front end's process is %d, %v; want a child", pid, err)
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	p.await("a new process", func() string {
		next, err := strconv.Atoi(p.ask("pid"))
		return fmt.Sprint(err == nil && next != pid)
	}, "true")
	p.Config.Set(&config.Snapshot{Site: probeConfig("two")})
	p.expect("settings", "two")
	p.Config.Set(&config.Snapshot{Site: probeConfig("off")})
	p.expect("settings", "no answer")
}

func TestAProblemOfAFrontEndIsAnAlarm(t *testing.T) {
	p := startProbe(t, 0)
	p.expect("settings", "one")
	p.await("the failure", func() string {
		p.mu.Lock()
		defer p.mu.Unlock()
		return fmt.Sprint(p.failure == "")
	}, "true")
	p.expect("report \x1b[2Jjammed", "ok")
	p.await("the alarms", p.alarms, "probe of host a does not work:  [2Jjammed")
	site := probeConfig("one")
	site.Hosts[0].Management.Address = "192.0.2.1"
	p.Config.Set(&config.Snapshot{Site: site})
	p.await("the alarms", p.alarms, "does not have its management address 192.0.2.1")
}

func TestAViewThatHasWaitedInTheSocketIsNotFresh(t *testing.T) {
	startProbe(t, api.ViewLifetime).expect("view", "north false")
}

func TestAFrontEndHasOnlyTheRightsOfItsTokens(t *testing.T) {
	p := startProbe(t, 0)
	p.expect("resume", "has the role FRONTEND")
	p.expect("resume guess", "unknown token")
	p.expect("resume secret", "resumed by eva")
	if got, err := strconv.Atoi(p.ask("hoard")); err != nil || got == 0 || got > maxConnections {
		t.Errorf("the front end has opened %d connections, %v; want 1 to %d", got, err, maxConnections)
	}
	p.expect("resume secret", "resumed by eva")
}

func TestARefusedClientIsInTheAuditTrail(t *testing.T) {
	p := startProbe(t, 0)
	p.expect("refuse \x1bwrong", "ok")
	p.await("the trail", func() (text string) {
		for _, l := range p.Mux.Trail().After(0) {
			text += fmt.Sprintf("%s %d %s %.9s %s;", l.Result, l.Count, l.Details["port"], l.Origin, l.Error)
		}
		return text
	}, "refused 3 probe 127.0.0.1  wrong;")
}
