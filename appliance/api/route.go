package api

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
)

// Caller identifies the user or host that sends a request. The transport or the front end authenticates it.
type Caller struct {
	Name string `json:"name"`
	Role string `json:"role"`
	// Via is the host that has named this user in its request, or "" if this host has authenticated the user.
	Via string `json:"via,omitempty"`
}

// Roles of IEC 62351-8.
const (
	Viewer          = "VIEWER"
	Operator        = "OPERATOR"
	Engineer        = "ENGINEER"
	Installer       = "INSTALLER"
	SecurityAdmin   = "SECADM"
	SecurityAuditor = "SECAUD"
	RoleManager     = "RBACMNT"
)

// Route describes one request. The Mux, the transport and the reference page all derive their behaviour from it.
type Route struct {
	// Name is the path of the request below /v1/.
	Name string
	// Effect is the effect that every such request has. It decides which users may send the request. The content of a
	// request can add effects; see Effects.
	Effect Effect
	// Hosts lists the roles of the machines that may send the request.
	Hosts []string
	// Roles lists the roles that may send the request: the users of Effect, and Hosts. A declaration must not set it.
	Roles []string
	// Summary is one line for the reference page.
	Summary string

	// Operation is the kind of operation that a Work begins, and "" for any other route. A declaration must not set it.
	Operation string

	// Gated marks a request that can interrupt a guest. Such a request is refused unless the guest's redundant partner
	// is able to trip, so that the bay stays protected. The handler need not check this itself, because the check is
	// made for the Raft command that it submits; see replicated.State.Gate.
	Gated bool
	// Urgent marks requests that must not wait behind others, because a delay could cost a guest. They use their own
	// connections, and only they may be sent as datagrams.
	Urgent bool
	// LargeResponse marks a request whose response is too large to cache. Clients may send the same request over both
	// LANs, and the server normally answers the second from a cache. With LargeResponse it runs the handler again, so
	// the handler must not change anything.
	LargeResponse bool
	// Frequent requests come in bursts, such as keystrokes. The Mux logs one success a minute for the same caller.
	Frequent bool

	kind              Kind
	request, response reflect.Type
}

// Shape returns the route's kind and the types of its request and response. The response of a Watch is one line. A
// Stream has the response type Nothing.
func (r *Route) Shape() (kind Kind, request, response reflect.Type) {
	return r.kind, r.request, r.response
}

// Repeatable reports whether it does no harm if a request is handled twice. An Urgent request may be sent as a
// datagram, so its handler must allow that.
func (r *Route) Repeatable() bool { return r.Effect == EffectRead || r.Urgent || r.LargeResponse }

// Allow returns a *Refusal with the code "permission-denied" unless c has one of the route's roles.
func (r *Route) Allow(c Caller) error {
	if slices.Contains(r.Roles, c.Role) {
		return nil
	}
	return Refusef("permission-denied", "%s has the role %s; %s needs one of %v", c.Name, c.Role, r.Name, r.Roles)
}

// Authorise is like Allow, and also requires the effects that the content of a user's request adds.
func (r *Route) Authorise(c Caller, request []byte) error {
	if err := r.Allow(c); err != nil || slices.Contains(r.Hosts, c.Role) {
		return err
	}
	for _, n := range r.needs(request) {
		if err := c.Require(n.effect, n.what); err != nil {
			return err
		}
	}
	return nil
}

// Effects returns the route's effect, followed by the effects that the content of request adds.
func (r *Route) Effects(request []byte) []Effect {
	effects := []Effect{r.Effect}
	for _, n := range r.needs(request) {
		if !slices.Contains(effects, n.effect) {
			effects = append(effects, n.effect)
		}
	}
	return effects
}

type routeKey struct{}

// WithRoute returns a context for work that a request of route r has authorised. The Mux passes one to each handler.
func WithRoute(ctx context.Context, r *Route) context.Context {
	return context.WithValue(ctx, routeKey{}, r)
}

// RouteOf returns the argument of WithRoute, or nil.
func RouteOf(ctx context.Context) *Route {
	r, _ := ctx.Value(routeKey{}).(*Route) // nil outside a request
	return r
}

// RouteNamed returns the declared route with the given name, or nil.
func RouteNamed(name string) *Route { return routes[name] }

// routes holds every declared route by name. It does not change after package initialisation.
var routes = map[string]*Route{}

// Routes returns all declared routes, sorted by name.
func Routes() []*Route {
	var list []*Route
	for _, name := range slices.Sorted(maps.Keys(routes)) {
		list = append(list, routes[name])
	}
	return list
}

// declare registers a route whose request has the type In and whose response has the type Out. It panics if the
// declaration is incomplete or its name is taken.
func declare[In, Out any](kind Kind, r Route) *Route {
	rule, known := r.Effect.rule()
	if r.Name == "" || !known || r.Summary == "" || r.Roles != nil || len(rule.Roles)+len(r.Hosts) == 0 {
		panic(fmt.Sprintf("api: route %q needs a name, an effect, a sender and a summary, and no roles", r.Name))
	}
	if routes[r.Name] != nil {
		panic(fmt.Sprintf("api: route %q is declared twice", r.Name))
	}
	r.Roles, r.request = slices.Concat(rule.Roles, r.Hosts), reflect.TypeFor[In]()
	r.kind, r.response = kind, reflect.TypeFor[Out]()
	routes[r.Name] = &r
	return &r
}
