package daemon

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"sync/atomic"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
	"bumpless/appliance/host/lan"
)

// apiServer serves the control API on the unix socket and on the network.
type apiServer struct {
	server        *rpc.Server
	local, remote net.Listener
	tls           *tls.Config
	// management serves the management address. Its limits are separate, so that strangers there cannot delay a lease.
	management atomic.Pointer[rpc.Server]
}

// listen opens the unix socket, and each of this host's addresses as soon as the machine has it.
func (d *Daemon) listen(mux *api.Mux) (s *apiServer, err error) {
	log := d.log.With("part", "api")
	s = &apiServer{server: rpc.NewServer(d.self.Name, mux, log)}
	s.server.SetIdentify(d.trust.Identify)
	if s.tls, err = d.trust.APIConfig(); err != nil {
		return nil, err
	}
	path := config.SocketPath(d.site)
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("create the control socket: %w", err)
	}
	if s.local, err = net.Listen("unix", path); err != nil {
		return nil, fmt.Errorf("create the control socket: %w", err)
	}
	if s.remote, err = lan.Listen(lan.WithPort(d.self.ControlAddresses(), d.self.APIPort), log); err != nil {
		s.local.Close()
		return nil, fmt.Errorf("listen for the control API: %w", err)
	}
	return s, nil
}

func (s *apiServer) serveLocal(ctx context.Context) error { return s.serve(ctx, s.local, nil) }

func (s *apiServer) serveRemote(ctx context.Context) error { return s.serve(ctx, s.remote, s.tls) }

// serve answers on l until ctx ends. It then closes all connections, which cancels their requests.
func (s *apiServer) serve(ctx context.Context, l net.Listener, config *tls.Config) error {
	defer context.AfterFunc(ctx, func() { s.server.Close() })()
	return s.server.Serve(l, config)
}

// serveManagement serves the API on the management address, and follows changes of that address, until ctx ends.
func (d *Daemon) serveManagement(ctx context.Context, s *apiServer) error {
	log := d.log.With("part", "api")
	address, stop := "", func() {}
	defer func() { stop() }()
	for site := range d.config.Watch(ctx) {
		host, _ := site.Host(d.self.Name) // a removed host has no address
		if host.ManagementAPIAddress() == address {
			continue
		}
		stop()
		if address, stop = host.ManagementAPIAddress(), func() {}; address == "" {
			continue
		}
		l, err := lan.Listen(lan.WithPort([]string{address}, d.self.APIPort), log)
		if err != nil {
			return fmt.Errorf("listen for the control API: %w", err)
		}
		server := s.server.Sibling(log)
		s.management.Store(server)
		stop = func() {
			server.Close()
			l.Close()
		}
		go func() {
			if err := server.Serve(l, s.tls); err != nil {
				log.Warn("the API no longer serves the management address", "error", err)
			}
		}()
	}
	return nil
}

// recheck closes the connections whose certificates are no longer accepted.
func (s *apiServer) recheck() {
	s.server.Recheck()
	if m := s.management.Load(); m != nil {
		m.Recheck()
	}
}

// close releases the listeners, also if they were never served.
func (s *apiServer) close() {
	s.server.Close()
	s.local.Close()
	s.remote.Close()
}
