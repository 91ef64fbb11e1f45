package replicated

import (
	"reflect"
	"unicode"
	"unicode/utf8"
)

// senders is the set of parties whose commands a host may forward to the leader.
type senders int

const (
	users     senders = 1 << iota // users whom the host has authenticated
	servers                       // a server in its own name
	witnesses                     // a witness in its own name

	leaderOnly senders = 0 // the command depends on the leader's own knowledge, and is never forwarded
	anyHost            = servers | witnesses
)

// kind declares the Raft command whose payload has the type T. It needs level, and either apply or allocate.
type kind[T any] struct {
	// level is the feature level that the command requires. Below that level every host refuses the command, because
	// older releases do not know it.
	level int
	from  senders
	// about returns the host that the command reports on. Only that host may issue it.
	about func(T) string
	// hostMay narrows what the named host may forward in its own name.
	hostMay func(s *State, payload T, host string) bool
	// harmless reports whether a witness may submit the command for a user: it stops no guest, and changes no
	// configuration, data or membership. A witness is often less protected than the servers, and could name any user.
	harmless func(*State, T) bool
	// limits checks the payload's names and texts before any other rule sees them.
	limits func(T, *limits)
	// gate returns the guests that the command interrupts. See State.Gate.
	gate  func(*State, T) interruption
	apply func(*State, T, Requester) *Refusal
	// allocate replaces apply for a command that creates an instance. It returns the instance's epoch.
	allocate func(*State, T, Command) (uint64, *Refusal)
}

// rules is a kind without its payload's type.
type rules interface {
	featureLevel() int
	checkLimits(payload any, l *limits)
	mayForward(s *State, payload any, by Requester, host string) bool
	interrupts(s *State, payload any) interruption
	do(s *State, payload any, c Command) (epoch uint64, _ *Refusal)
}

// kinds holds the declarations by the type of their field in Command. It does not change after initialisation.
var kinds = map[reflect.Type]rules{}

func declare[T any](k kind[T]) { kinds[reflect.TypeFor[*T]()] = &k }

// kind returns the declaration and the payload of c, and the number of its payloads. k is nil if there is none.
func (c Command) kind() (k rules, payload any, count int) {
	v := reflect.ValueOf(c)
	for i := range v.NumField() {
		if f := v.Field(i); f.Kind() == reflect.Pointer && !f.IsNil() && kinds[f.Type()] != nil {
			k, payload, count = kinds[f.Type()], f.Interface(), count+1
		}
	}
	return k, payload, count
}

func (k *kind[T]) featureLevel() int { return k.level }

func (k *kind[T]) checkLimits(payload any, l *limits) {
	if k.about != nil {
		l.names(k.about(*payload.(*T)))
	}
	if k.limits != nil {
		k.limits(*payload.(*T), l)
	}
}

func (k *kind[T]) mayForward(s *State, payload any, by Requester, host string) bool {
	if by.Role != RoleHost {
		return k.from&users != 0
	}
	p, sender := *payload.(*T), servers
	if s.Hosts[host].Role == Witness {
		sender = witnesses
	}
	return by.Name == host && k.from&sender != 0 && (k.about == nil || k.about(p) == host) &&
		(k.hostMay == nil || k.hostMay(s, p, host))
}

func (k *kind[T]) interrupts(s *State, payload any) interruption {
	if k.gate == nil {
		return interruption{}
	}
	return k.gate(s, *payload.(*T))
}

func (k *kind[T]) do(s *State, payload any, c Command) (uint64, *Refusal) {
	p := *payload.(*T)
	switch _, via := c.user(); {
	case s.Hosts[via].Role == Witness && (c.Force || k.harmless == nil || !k.harmless(s, p)):
		return 0, OnlyServers(via)
	case k.about != nil && k.about(p) != c.By.Name:
		return 0, refuse(NotAllowed, "%s cannot report for host %s: only the host itself can", c.By.Name, k.about(p))
	case k.allocate != nil:
		return k.allocate(s, p, c)
	}
	return 0, k.apply(s, p, c.By)
}

func always[T any](*State, T) bool { return true }

// limits checks the strings of a command, and keeps the refusal of the first invalid one.
type limits struct{ refusal *Refusal }

func (l *limits) refuse(format string, args ...any) {
	if l.refusal == nil {
		l.refusal = refuse(Malformed, format, args...)
	}
}

func (l *limits) names(names ...string) *limits {
	for _, n := range names {
		if !validName(n) {
			l.refuse("%.80q is not a valid name: want 1 to %d printable bytes without spaces", n, MaxName)
		}
	}
	return l
}

// text checks free-form texts, which may be empty. field names them in the refusal.
func (l *limits) text(field string, texts ...string) *limits {
	for _, t := range texts {
		if len(t) > MaxText || !utf8.ValidString(t) {
			l.refuse("%s has %d bytes: want at most %d bytes of UTF-8", field, len(t), MaxText)
		}
	}
	return l
}

// count checks the length of a list. field names its entries in the refusal.
func (l *limits) count(field string, length, limit int) *limits {
	if length > limit {
		l.refuse("the command has %d %s: want at most %d", length, field, limit)
	}
	return l
}

func (l *limits) reason(text string) *limits { return l.text("the reason (--reason)", text) }
func (l *limits) cause(text string) *limits  { return l.text("the cause", text) }

func (l *limits) requester(r Requester) *limits {
	return l.text("the caller's name", r.Name).text("the caller's role", r.Role).text("the caller's host", r.Via)
}

func validName(n string) bool {
	if n == "" || len(n) > MaxName || !utf8.ValidString(n) {
		return false
	}
	for _, r := range n {
		if !unicode.IsPrint(r) || r == ' ' {
			return false
		}
	}
	return true
}
