package api

import (
	"fmt"
	"maps"
	"slices"
)

// Caller identifies the user or host that sends a request. The transport or the front end authenticates it.
type Caller struct {
	Name string `json:"name"`
	Role string `json:"role"`
}

// Roles of IEC 62351-8, and HostRole for the daemons of a site.
const (
	Viewer          = "VIEWER"
	Operator        = "OPERATOR"
	Engineer        = "ENGINEER"
	Installer       = "INSTALLER"
	SecurityAdmin   = "SECADM"
	SecurityAuditor = "SECAUD"
	RoleManager     = "RBACMNT"
	HostRole        = "HOST"
)

// Sets of roles that many routes share.
var (
	// everyone includes hosts, because a daemon forwards queries to the leader.
	everyone   = []string{Viewer, Operator, Engineer, Installer, SecurityAdmin, SecurityAuditor, RoleManager, HostRole}
	operators  = []string{Operator, Engineer}
	engineers  = []string{Engineer}
	installers = []string{Operator, Engineer, Installer}
	// maintainers excludes hosts: an attacker who controls one host must not install software on the others.
	maintainers = []string{Engineer, Installer}
	hosts       = []string{HostRole}
	// operatorsOrHosts and engineersOrHosts are for requests that a daemon forwards to another host.
	operatorsOrHosts = []string{Operator, Engineer, HostRole}
	engineersOrHosts = []string{Engineer, HostRole}
)

// Effect classifies the worst that a request can do to the site.
type Effect string

// Effects of a request.
const (
	// EffectRead changes nothing.
	EffectRead Effect = "read"
	// EffectOperate changes where or whether guests run, or puts load on a host. It stops no guest for longer than
	// its downtime budget.
	EffectOperate Effect = "operate"
	// EffectConfigure changes the definition of the site, its stored data or its software.
	EffectConfigure Effect = "configure"
	// EffectInterrupt can stop a guest, and so interrupt a protection.
	EffectInterrupt Effect = "interrupt"
	// EffectAccess reads or writes a guest's serial line or screen.
	EffectAccess Effect = "access"
	// EffectInternal is a step of a protocol between daemons.
	EffectInternal Effect = "internal"
)

// Route describes one request. The Mux, the transport and the reference page all derive their behaviour from it.
type Route struct {
	// Name is the path of the request below /v1/.
	Name   string
	Effect Effect
	// Roles lists the roles that may send the request.
	Roles []string
	// Summary is one line for the reference page.
	Summary string

	// Gated marks a request that can interrupt a guest. Such a request is refused unless the guest's redundant partner
	// is able to trip, so that the bay stays protected. The handler need not check this itself, because the check is
	// made for the Raft command that it submits; see replicated.State.Gate.
	Gated bool
	// Urgent marks requests that use their own connections, because a delay could make a host lose its lease and its
	// guests.
	Urgent bool
	// LargeResponse marks a request whose response is too large to cache. Clients may send the same request over both
	// LANs, and the server normally answers the second from a cache. With LargeResponse it runs the handler again, so
	// the handler must not change anything.
	LargeResponse bool
	// Frequent requests come in bursts, such as keystrokes. The Mux logs one success a minute for the same caller.
	Frequent bool
}

// Allow returns a *Refusal with the code "permission-denied" unless c has one of the route's roles.
func (r *Route) Allow(c Caller) error {
	if slices.Contains(r.Roles, c.Role) {
		return nil
	}
	return &Refusal{
		Code: "permission-denied",
		Text: fmt.Sprintf("%s has the role %s; %s needs one of %v", c.Name, c.Role, r.Name, r.Roles),
	}
}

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

// declare registers a route. It panics if the declaration is incomplete or its name is taken.
func declare(r Route) *Route {
	if r.Name == "" || r.Effect == "" || len(r.Roles) == 0 || r.Summary == "" {
		panic(fmt.Sprintf("api: route %q needs a name, an effect, roles and a summary", r.Name))
	}
	if routes[r.Name] != nil {
		panic(fmt.Sprintf("api: route %q is declared twice", r.Name))
	}
	routes[r.Name] = &r
	return &r
}
