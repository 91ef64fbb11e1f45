package rpc

import (
	"context"
	"net"
	"os"

	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
)

// identify adds the caller of a unix socket connection to ctx, using SO_PEERCRED. TLS callers are identified later, by
// their certificate.
func (s *Server) identify(ctx context.Context, c net.Conn) context.Context {
	u, ok := c.(*net.UnixConn)
	if !ok {
		return context.WithValue(ctx, connKey{}, c)
	}
	raw, err := u.SyscallConn()
	if err != nil {
		return ctx
	}
	var cred *unix.Ucred
	if cerr := raw.Control(func(fd uintptr) {
		cred, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	}); cerr != nil || err != nil {
		return ctx
	}
	if cred.Uid != 0 && int(cred.Uid) != os.Getuid() {
		return ctx
	}
	// Root gets the role ENGINEER, because root already has full control of the host.
	return context.WithValue(ctx, callerKey{}, api.Caller{Name: userName(cred.Uid) + "@" + s.host, Role: api.Engineer})
}
