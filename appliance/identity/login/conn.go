package login

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/host/atomicfile"
	"bumpless/appliance/identity/pki"
)

const (
	// renewAfter is the age at which a certificate in use is renewed.
	renewAfter = 24 * time.Hour
	// nextHostAfter is how long a host may be silent before the next host is asked too.
	nextHostAfter = 700 * time.Millisecond
	// askTimeout bounds the first request to a host, and the greeting at one address.
	askTimeout = 5 * time.Second
)

// Conn is an api.Conn to a site. It keeps using one host, and selects another when that host fails. It repeats only
// queries, because a host that has failed may have carried out a request.
type Conn struct {
	Profile *Profile
	// Only restricts the connection to the host with this name, unless it is "".
	Only string
	// Dial returns a connection to a host's API with the profile's present files.
	Dial func(host string) (api.Conn, error)
	// DialEnrolment returns a connection to the enrolment front end at an address.
	DialEnrolment func(address string) api.Conn

	mu       sync.Mutex
	selected api.Conn
}

// Select returns the connection to a host that answers. It updates the profile, and renews the certificate if it is old
// or is refused.
func (c *Conn) Select(ctx context.Context) (api.Conn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.selected != nil {
		return c.selected, nil
	}
	a := c.probe(ctx)
	if a.err == nil {
		c.update(a)
	}
	if a.err == nil && c.isOld() || a.refused {
		// A failed renewal of a certificate that still works is repeated by the next command.
		if err := c.renew(ctx); err == nil {
			a = c.probe(ctx)
		} else if a.refused && api.RejectedCertificate(a.err) == "" {
			a.err = errors.Join(a.err, err)
		}
	}
	c.selected = a.conn
	return a.conn, a.err
}

// isOld uses the file's age, because the laptop's clock may differ from the site's clocks.
func (c *Conn) isOld() bool {
	info, err := os.Stat(c.Profile.Files().Cert)
	return err == nil && time.Since(info.ModTime()).Abs() > renewAfter
}

type answer struct {
	host    api.ProfileHost
	conn    api.Conn
	profile api.Profile
	err     error
	refused bool // a host has rejected the user's certificate
}

// rank is highest for a host that can handle every request.
func (a answer) rank() (n int) {
	if a.profile.HasLeader {
		n += 2
	}
	if !a.host.Witness {
		n++
	}
	return n
}

const bestRank = 3

// hosts returns the hosts: the preferred host first, the witnesses last.
func (c *Conn) hosts() []api.ProfileHost {
	place := func(h api.ProfileHost) int {
		switch {
		case h.Witness:
			return 2
		case h.Name != c.Profile.Preferred:
			return 1
		}
		return 0
	}
	return slices.SortedStableFunc(slices.Values(c.Profile.Hosts), func(a, b api.ProfileHost) int {
		return place(a) - place(b)
	})
}

// probe asks one host after the other, without waiting long for any, and returns the best answer.
func (c *Conn) probe(ctx context.Context) answer {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	waiting := slices.DeleteFunc(c.hosts(), func(h api.ProfileHost) bool { return c.Only != "" && h.Name != c.Only })
	answers := make(chan answer, len(waiting))
	best := answer{err: fmt.Errorf("no host of the site %s accepts the request", c.Profile.Site)}
	for open := 0; len(waiting)+open > 0; {
		var next <-chan time.Time
		if len(waiting) > 0 {
			a := answer{host: waiting[0]}
			a.conn, a.err = c.Dial(a.host.Name)
			go func() { answers <- a.ask(ctx) }()
			waiting, open, next = waiting[1:], open+1, time.After(nextHostAfter)
		}
		select {
		case <-next:
		case a := <-answers:
			open--
			switch {
			case a.err == nil && a.rank() == bestRank:
				return a
			case a.err == nil && (best.err != nil || a.rank() > best.rank()):
				a.refused = best.refused
				best = a
			case a.err != nil && best.err != nil && api.RejectedCertificate(a.err) != "":
				best.err, best.refused = a.err, true
			case a.err != nil && best.err != nil && api.RejectedCertificate(best.err) == "":
				best.err = errors.Join(best.err, a.err)
			}
			best.refused = best.refused || errors.Is(a.err, api.ErrCertificateRejected)
		}
	}
	return best
}

func (a answer) ask(ctx context.Context) answer {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	if a.err == nil {
		a.profile, a.err = api.GetProfile.Call(ctx, a.conn, api.Nothing{})
	}
	return a
}

// update saves what a host has reported. A witness could name wrong addresses, and any host proves each new CA.
func (c *Conn) update(a answer) {
	p := c.Profile
	before := *p
	known, err1 := pki.ParseTrust(p.cas)
	offered, err2 := pki.ParseTrust([]byte(a.profile.CAs))
	if err1 == nil && err2 == nil {
		p.cas = known.Merge(offered).PEM()
	}
	if a.rank() == bestRank && len(a.profile.Hosts) > 0 && c.Only == "" {
		p.Hosts, p.Preferred = a.profile.Hosts, a.host.Name
	}
	if !bytes.Equal(p.cas, before.cas) || p.Preferred != before.Preferred || !reflect.DeepEqual(p.Hosts, before.Hosts) {
		_ = p.save() // the command works without it, and the next command tries again
	}
}

// renew replaces the user's key and certificate. It asks every server, because after a rotation of the CA only the
// issuer of the certificate recognises it.
func (c *Conn) renew(ctx context.Context) error {
	old, err := c.Profile.Certificate()
	if err != nil {
		return err
	}
	return c.replace(ctx, func(ctx context.Context, g *Greeting, known pki.Trust) (*Profile, error) {
		return g.renew(ctx, known, old)
	})
}

// LogIn replaces the user's key and certificate by means of a password.
func (c *Conn) LogIn(ctx context.Context, credentials api.Credentials) error {
	return c.replace(ctx, func(ctx context.Context, g *Greeting, known pki.Trust) (*Profile, error) {
		return g.LogIn(ctx, known, credentials)
	})
}

// replace calls obtain for one server after the other, and saves the first result.
func (c *Conn) replace(ctx context.Context, obtain func(context.Context, *Greeting, pki.Trust) (*Profile, error)) error {
	p := c.Profile
	known, err := pki.ParseTrust(p.cas)
	if err != nil {
		return err
	}
	failed := errors.New("no server has renewed your login: run `bumpless user login`")
	for _, h := range c.hosts() {
		if h.Witness {
			break
		}
		for _, address := range p.addresses(h) {
			bounded, cancel := context.WithTimeout(ctx, askTimeout)
			g, err := Greet(bounded, c.DialEnrolment(address))
			var next *Profile
			if err == nil {
				next, err = obtain(ctx, g, known)
			}
			if cancel(); err == nil {
				p.cas, p.pair, p.Hosts = next.cas, next.pair, next.Hosts
				return errors.Join(p.save(), atomicfile.Write(p.Files().Cert, p.pair, 0o600))
			}
			if _, refused := errors.AsType[*api.Refusal](err); refused {
				failed = err
				break
			}
		}
	}
	return failed
}

// use runs a request on the selected host. If the host fails, the next request selects a host again.
func (c *Conn) use(ctx context.Context, repeat bool, request func(api.Conn) error) error {
	conn, err := c.Select(ctx)
	if err != nil {
		return err
	}
	err = request(conn)
	if _, refused := errors.AsType[*api.Refusal](err); err == nil || refused && api.RejectedCertificate(err) == "" {
		return err
	}
	c.mu.Lock()
	if c.selected == conn {
		c.selected = nil
	}
	c.mu.Unlock()
	if repeat && ctx.Err() == nil {
		return c.use(ctx, false, request)
	}
	return err
}

// Call implements api.Conn.
func (c *Conn) Call(ctx context.Context, r *api.Route, request []byte) (response []byte, err error) {
	err = c.use(ctx, r.Effect == api.EffectRead, func(conn api.Conn) (err error) {
		response, err = conn.Call(ctx, r, request)
		return err
	})
	return response, err
}

// Watch implements api.Conn.
func (c *Conn) Watch(ctx context.Context, r *api.Route, request []byte, onLine func([]byte) error) error {
	return c.use(ctx, false, func(conn api.Conn) error { return conn.Watch(ctx, r, request, onLine) })
}

// Open implements api.Conn.
func (c *Conn) Open(ctx context.Context, r *api.Route, request []byte) (stream io.ReadWriteCloser, err error) {
	err = c.use(ctx, false, func(conn api.Conn) (err error) {
		stream, err = conn.Open(ctx, r, request)
		return err
	})
	return stream, err
}
