// Command try runs the reference site (see package refsite) until it is interrupted. It offers the site's web pages on
// the loopback address, and reads a menu of failures from standard input. `make try` installs it as out/try/site.
//
// Under the name out/try/bumpless it runs the bumpless program as the site's laptop; see laptop.go.
//
// A run owns only its namespaces and some sockets without files, and keeps its files in a private tmpfs. The kernel
// therefore removes everything, however the run ends.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/refsite"
	"bumpless/appliance/testbed/station"
)

// budget is the downtime budget of each guest. An emulated guest needs up to 400 ms after a move.
const budget = 800 * time.Millisecond

const tunDevice = "/dev/net/tun"

func main() {
	if filepath.Base(os.Args[0]) == laptopName {
		exitOn(runAsLaptop(os.Args[1:]))
	}
	var tool testbed.Tool
	flag.StringVar(&tool.Binary, "binary", "out/bumpless", "path of the bumpless program")
	flag.StringVar(&tool.Cache, "cache", "out/cache", "folder of the protection guest (make guest)")
	flag.Parse()

	if err := unix.Access(tunDevice, unix.R_OK|unix.W_OK); err != nil {
		exitOn(fmt.Errorf("the guests need %s: %w; load the module tun, or run `make try` as root", tunDevice, err))
	}
	open := []func() (testbed.FileListener, error){listenForLaptops}
	for range refsite.Hosts {
		open = append(open, testbed.ListenOnLoopback)
	}
	listeners, err := testbed.EnterWithListeners(open...)
	exitOn(err)
	exitOn(testbed.UseTmpfsAt("/dev/shm"))
	// A background job gets an error instead of this signal when it reads the terminal, which ends only the menu.
	signal.Ignore(syscall.SIGTTIN)
	tool.Main("try failed", func(ctx context.Context, dir string) error {
		options := refsite.Options{Dir: dir, Binary: tool.Binary, Cache: tool.Cache, Budget: budget}
		return run(ctx, options, listeners[0].(*net.UnixListener), listeners[1:])
	})
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

// run operates the site until ctx ends or the user quits. pages has a listener for each host's web page.
func run(ctx context.Context, o refsite.Options, laptops *net.UnixListener, pages []net.Listener) (err error) {
	site, err := refsite.New(o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, site.Close()) }()
	p := &referenceSite{Site: site, ctx: ctx, pages: map[string]string{}}
	for i, host := range refsite.Hosts {
		p.pages[host] = pages[i].Addr().String()
		go testbed.Forward(pages[i], refsite.Management(host)+":"+station.WebPort)
	}
	m := newMenu(p, os.Stdout, laptopCommand(os.Args[0], laptops.Addr().String()))
	site.Logf = m.logf
	ready := make(chan struct{})
	if err := serveLaptops(laptops, func() invitation {
		select {
		case <-ready:
			return p.invite(m.reachableHost())
		default:
			return invitation{Error: "the site is still starting; wait until `make try` shows its menu"}
		}
	}); err != nil {
		return err
	}

	m.printf("Starting two servers, a witness and three guests. This takes about a minute; Ctrl-C ends it.")
	err = p.start(m.logf)
	if err == nil {
		close(ready)
		m.run(ctx, os.Stdin)
	} else if ctx.Err() == nil {
		return fmt.Errorf("%w\n%s", err, p.logTails())
	}
	m.printf("\nSwitching the site off.")
	return nil
}
