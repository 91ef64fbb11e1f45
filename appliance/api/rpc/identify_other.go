//go:build !linux

package rpc

import (
	"context"
	"net"
)

// identify gives no role to the caller of a unix socket, because only Linux runs a daemon.
func (s *Server) identify(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}
