package cluster

import (
	"bytes"
	"context"
	"fmt"

	"bumpless/appliance/api"
	"bumpless/ha/raftlog"
)

// datagramConn sends the requests of urgent routes through raftlog.Log.Call: the route's name, a newline and the JSON.
// Such a request needs no new connection, and is not delayed by TCP's retransmissions.
type datagramConn struct {
	api.Conn // for watches and streams
	raft     *raftlog.Log
	host     string
}

// OverDatagrams returns a connection to another host for the routes that are marked Urgent.
func (m *Member) OverDatagrams(host string) api.Conn { return datagramConn{m.Peer(host), m.Raft, host} }

// Call implements api.Conn.
func (c datagramConn) Call(ctx context.Context, route *api.Route, request []byte) ([]byte, error) {
	response, err := c.raft.Call(ctx, c.host, append([]byte(route.Name+"\n"), request...))
	if err != nil {
		return nil, fmt.Errorf("%s on %s: %w", route.Name, c.host, err)
	}
	return response, nil
}

// ServeDatagrams passes the urgent requests that other hosts send as datagrams to mux. identify returns a host's role,
// or refuses the host.
func (m *Member) ServeDatagrams(mux *api.Mux, identify func(host string) (api.Caller, error)) {
	m.Raft.Handle(func(ctx context.Context, host string, b []byte) ([]byte, error) {
		name, request, _ := bytes.Cut(b, []byte("\n"))
		route, _ := mux.Lookup(string(name))
		if route == nil || !route.Urgent {
			return nil, fmt.Errorf("%.80q is not a request that may be sent as a datagram", name)
		}
		caller, err := identify(host)
		if err != nil {
			return nil, err
		}
		return mux.As(caller).Call(ctx, route, request)
	})
}
