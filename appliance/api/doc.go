// Package api declares the requests that users and hosts send to a daemon, with their types. It has no transport;
// package rpc carries the requests over mutual TLS and over a unix socket.
//
// Each request is one value of type Endpoint, Work, Watch or Stream. Its Route gives the name and the effect:
//
//	var Drain = endpoint[HostRequest, Accepted](Route{Name: "host/drain", Effect: EffectOperate, ...})
//
//	api.Handle(mux, api.Drain, b.Drain)           // in the Register method of the part that handles it
//	accepted, err := api.Drain.Call(ctx, conn, r) // conn is an *rpc.Client, or mux.As(caller)
//
// The Mux authorises and logs every request, whichever way it arrives. The roles of users follow from the request's
// effects; see EffectRules. A request with a field that this release does not know is refused, so that an older host
// never ignores a field such as dry_run.
//
// To add a request:
//
//  1. Declare it in this package, next to its types, and classify its fields in content.go.
//  2. Write the handler, and register it in the Register method of its package. A daemon does not start while a
//     declared request has no handler.
//  3. Add its command to package commands, which serves the command line and the serial console.
//  4. Run `make docs`.
package api
