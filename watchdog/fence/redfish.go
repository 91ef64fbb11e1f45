package fence

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/stmcginnis/gofish"
	"github.com/stmcginnis/gofish/common"
	"github.com/stmcginnis/gofish/redfish"
)

const (
	redfishPort = 443
	// maxAnswer is the size limit of a Redfish response in bytes. A ComputerSystem resource has about 10 KiB.
	maxAnswer = 1 << 20
)

// redfishBMC is a Device that uses Redfish. It keeps its session open, because a login takes up to a second and a BMC
// allows only a few sessions.
type redfishBMC struct {
	config Config
	mu     ctxMutex
	// The fields below are guarded by mu.
	web     *transport
	session *gofish.APIClient // nil while there is none
	system  string            // URL path of the ComputerSystem resource
	opened  time.Time
}

func newRedfish(c Config) (*redfishBMC, error) {
	if _, _, err := splitAddress(c.Address, redfishPort); err != nil {
		return nil, fmt.Errorf("fence of host %s: %w", c.Host, err)
	}
	return &redfishBMC{config: c, mu: newCtxMutex()}, nil
}

// transport attaches the current call's context to each HTTP request, because the client library accepts a context
// only once. It also keeps connections alive and limits the size of responses.
type transport struct {
	ctx  context.Context
	base *http.Transport
}

func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.WithContext(t.ctx)
	r.Close = false
	answer, err := t.base.RoundTrip(r)
	if err == nil {
		answer.Body = bounded{io.LimitReader(answer.Body, maxAnswer), answer.Body}
	}
	return answer, err
}

type bounded struct {
	io.Reader
	io.Closer
}

func (d *redfishBMC) Power(ctx context.Context) (Power, error) {
	power := Unknown
	err := d.do(ctx, func(s *redfish.ComputerSystem) (err error) {
		switch s.PowerState {
		case redfish.OffPowerState:
			power, err = trustedPower(Off, time.Since(d.opened))
		case "":
			err = fmt.Errorf("BMC %s does not report its server's power state", d.config.Address)
		default: // PoweringOff is not off yet
			power = On
		}
		return err
	})
	return power, err
}

func (d *redfishBMC) SwitchOff(ctx context.Context) error {
	return d.do(ctx, func(s *redfish.ComputerSystem) error { return s.Reset(redfish.ForceOffResetType) })
}

func (d *redfishBMC) SwitchOn(ctx context.Context) error {
	return d.do(ctx, func(s *redfish.ComputerSystem) error {
		if len(s.SupportedResetTypes) > 0 && !slices.Contains(s.SupportedResetTypes, redfish.OnResetType) {
			return s.Reset(redfish.ForceOnResetType)
		}
		return s.Reset(redfish.OnResetType)
	})
}

func (d *redfishBMC) Identity(ctx context.Context) (id Identity, err error) {
	err = d.do(ctx, func(s *redfish.ComputerSystem) error {
		id = NewIdentity(s.UUID, s.SerialNumber)
		return nil
	})
	return id, err
}

// do fetches the ComputerSystem resource and passes it to work. If the BMC rejects the existing session, do retries
// once in a new session.
func (d *redfishBMC) do(ctx context.Context, work func(*redfish.ComputerSystem) error) error {
	if err := d.mu.lock(ctx); err != nil {
		return err
	}
	defer d.mu.unlock()
	kept := d.session != nil
	s, err := d.fetchSystem(ctx)
	if err != nil && kept && d.session == nil && ctx.Err() == nil {
		s, err = d.fetchSystem(ctx)
	}
	if err != nil {
		return err
	}
	return work(s)
}

// fetchSystem fetches the ComputerSystem resource from the BMC. It ends the login session only if the BMC rejects the
// session or no longer has the resource. It keeps the session if the BMC is busy or unreachable, because a BMC allows
// only a few sessions, and readings of "off" in a new session are distrusted for settleTime.
func (d *redfishBMC) fetchSystem(ctx context.Context) (*redfish.ComputerSystem, error) {
	if err := d.open(ctx); err != nil {
		return nil, explainRedfish(d.config, err)
	}
	d.web.ctx = ctx
	s, err := redfish.GetComputerSystem(d.session, d.system)
	if err != nil {
		if answer := (*common.Error)(nil); errors.As(err, &answer) && answer.HTTPReturnedStatusCode/100 == 4 &&
			answer.HTTPReturnedStatusCode != http.StatusTooManyRequests {
			d.logout(d.session)
		}
		return nil, explainRedfish(d.config, err)
	}
	return s, nil
}

func (d *redfishBMC) open(ctx context.Context) error {
	if d.session != nil {
		return nil
	}
	password, err := d.config.password()
	if err != nil {
		return err
	}
	if err := d.initTransport(); err != nil {
		return err
	}
	d.web.ctx = ctx
	host, port, _ := splitAddress(d.config.Address, redfishPort) // validated by newRedfish
	s, err := gofish.Connect(gofish.ClientConfig{Endpoint: "https://" + net.JoinHostPort(host, strconv.Itoa(port)),
		Username: d.config.User, Password: password, HTTPClient: &http.Client{Transport: d.web}})
	if err != nil {
		return err
	}
	systems, err := s.Service.Systems()
	if err == nil && len(systems) != 1 {
		err = fmt.Errorf("the service manages %d computer systems, want exactly one", len(systems))
	}
	if err != nil {
		d.logout(s)
		return err
	}
	d.session, d.system, d.opened = s, systems[0].ODataID, time.Now()
	return nil
}

// initTransport creates the HTTP transport on first use, and reads the configured CA file for it.
func (d *redfishBMC) initTransport() error {
	if d.web != nil {
		return nil
	}
	t := &tls.Config{InsecureSkipVerify: d.config.Insecure}
	if d.config.CAFile != "" && !d.config.Insecure {
		trusted, err := d.config.certificates()
		if err != nil {
			return fmt.Errorf("read the BMC's certificate: %w", err)
		}
		host, _, _ := splitAddress(d.config.Address, redfishPort) // validated by newRedfish
		t.InsecureSkipVerify = true                               // VerifyConnection replaces the default check
		t.VerifyConnection = func(s tls.ConnectionState) error { return verifyBMC(s.PeerCertificates, trusted, host) }
	}
	d.web = &transport{base: &http.Transport{TLSClientConfig: t, MaxIdleConns: 1, IdleConnTimeout: 2 * time.Minute}}
	return nil
}

// certificates returns the certificates in c.CAFile. It returns an error if there are none.
func (c Config) certificates() (list []*x509.Certificate, err error) {
	b, err := c.readFile(c.CAFile)
	if err != nil {
		return nil, err
	}
	for block, rest := pem.Decode(b); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			list = append(list, c)
		}
	}
	if len(list) == 0 {
		return nil, fmt.Errorf("%s contains no PEM certificate", c.CAFile)
	}
	return list, nil
}

// verifyBMC accepts a chain whose leaf is one of the trusted certificates, whatever its names and dates are. A BMC's
// factory certificate rarely names its address, and is often expired. Any other chain must be valid for host, and must
// lead to a trusted certificate.
func verifyBMC(chain, trusted []*x509.Certificate, host string) error {
	if slices.ContainsFunc(trusted, chain[0].Equal) { // package tls guarantees a leaf
		return nil
	}
	o := x509.VerifyOptions{DNSName: host, Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	for _, c := range trusted {
		o.Roots.AddCert(c)
	}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	if _, err := chain[0].Verify(o); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}

func explainRedfish(c Config, err error) error {
	if untrusted := (*tls.CertificateVerificationError)(nil); errors.As(err, &untrusted) {
		return fmt.Errorf("the certificate of BMC %s is not trusted; save it on every host, and name the file in "+
			"fence.ca_file: %w", c.Address, untrusted.Err)
	}
	var answer *common.Error
	if errors.As(err, &answer) {
		switch answer.HTTPReturnedStatusCode {
		case http.StatusUnauthorized, http.StatusForbidden:
			return fmt.Errorf("BMC %s refuses user %q: check the user name and password, "+
				"and that the account may control power: %w", c.Address, c.User, err)
		}
		return fmt.Errorf("BMC %s answers with an error: %w", c.Address, err)
	}
	var lost net.Error
	if errors.As(err, &lost) {
		return fmt.Errorf("BMC %s does not answer; it may have lost mains power together with the server: %w",
			c.Address, err)
	}
	return fmt.Errorf("BMC %s: %w", c.Address, err)
}

func (d *redfishBMC) Close() {
	d.mu <- struct{}{}
	defer d.mu.unlock()
	if d.session != nil {
		d.logout(d.session)
	}
}

// logout releases a session on the BMC. It has its own timeout, because the caller's context may have expired.
func (d *redfishBMC) logout(s *gofish.APIClient) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	d.web.ctx = ctx
	s.Logout()
	d.session = nil
}
