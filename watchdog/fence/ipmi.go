package fence

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/bougou/go-ipmi/pkg/client"
	"github.com/bougou/go-ipmi/pkg/command/chassis"
	"github.com/bougou/go-ipmi/pkg/types"
)

const (
	ipmiPort = 623
	// A BMC replies within milliseconds, but a datagram may be lost. An expired session is detected after
	// ipmiTimeout * (1 + ipmiRetries).
	ipmiTimeout = 600 * time.Millisecond
	ipmiRetries = 1
	// Maximum lengths of the user name and the password, in bytes (IPMI 2.0, 22.26 and 22.30).
	ipmiMaxUser     = 16
	ipmiMaxPassword = 20
)

// ipmiSuites are the cipher suites to try: first 17 (SHA-256), then 3 for old BMCs. They are listed explicitly because
// some devices ignore the query for supported suites, which costs 5 s.
var ipmiSuites = []types.CipherSuiteID{types.CipherSuiteID17, types.CipherSuiteID3}

// ipmi is a Device that uses IPMI 2.0 over LAN (RMCP+). It keeps its session open, and opens a new session if the BMC
// has dropped it.
type ipmi struct {
	config Config
	host   string
	port   int
	mu     ctxMutex
	// The fields below are guarded by mu.
	session *client.Client // nil while there is none
	opened  time.Time
	missed  int // consecutive calls without a reply in this session
}

func newIPMI(c Config) (*ipmi, error) {
	host, port, err := splitAddress(c.Address, ipmiPort)
	if err != nil {
		return nil, fmt.Errorf("fence of host %s: %w", c.Host, err)
	}
	if len(c.User) > ipmiMaxUser {
		return nil, fmt.Errorf("fence of host %s: the user name has %d bytes, but IPMI allows at most %d",
			c.Host, len(c.User), ipmiMaxUser)
	}
	return &ipmi{config: c, host: host, port: port, mu: newCtxMutex()}, nil
}

// splitAddress parses HOST or HOST:PORT. standard is the default port.
func splitAddress(address string, standard int) (string, int, error) {
	host, text, err := net.SplitHostPort(address)
	if err != nil {
		return strings.Trim(address, "[]"), standard, nil
	}
	port, err := strconv.Atoi(text)
	if err != nil || port < 1 || port > 65535 {
		return "", 0, fmt.Errorf("the port in %.100q must be between 1 and 65535", address)
	}
	return host, port, nil
}

func (d *ipmi) Power(ctx context.Context) (Power, error) {
	power := Unknown
	err := d.do(ctx, func(s *client.Client) error {
		r, err := s.GetChassisStatus(ctx)
		if err != nil {
			return err
		}
		if power = Off; r.PowerIsOn {
			power = On
		}
		power, err = trustedPower(power, time.Since(d.opened))
		return err
	})
	return power, err
}

func (d *ipmi) SwitchOff(ctx context.Context) error {
	return d.control(ctx, chassis.ChassisControlPowerDown)
}

func (d *ipmi) SwitchOn(ctx context.Context) error {
	return d.control(ctx, chassis.ChassisControlPowerUp)
}

func (d *ipmi) control(ctx context.Context, action chassis.ChassisControl) error {
	return d.do(ctx, func(s *client.Client) error {
		_, err := s.ChassisControl(ctx, action)
		return err
	})
}

// ipmiMayMiss is how many consecutive calls to the BMC may go unanswered before the IPMI session is considered dead. A
// single miss may be packet loss. Opening a new session delays fencing, because readings of "off" are then distrusted
// for settleTime.
const ipmiMayMiss = 1

// do runs one IPMI command. It retries in a new session if the BMC seems to have dropped the current session.
func (d *ipmi) do(ctx context.Context, command func(*client.Client) error) error {
	if err := d.mu.lock(ctx); err != nil {
		return err
	}
	defer d.mu.unlock()
	kept := d.session != nil
	err := d.open(ctx)
	if err != nil {
		return err
	}
	err = command(d.session)
	var answered *types.ResponseError
	if err == nil || errors.Is(err, errSettling) || errors.As(err, &answered) {
		d.missed = 0
		return err
	}
	if d.missed++; kept && d.missed <= ipmiMayMiss {
		return explainIPMI(d.config, err)
	}
	d.drop()
	if !kept || ctx.Err() != nil {
		return explainIPMI(d.config, err)
	}
	if err := d.open(ctx); err != nil {
		return err
	}
	return command(d.session)
}

func (d *ipmi) open(ctx context.Context) error {
	if d.session != nil {
		return nil
	}
	password, err := d.config.password()
	if err != nil {
		return err
	}
	if len(password) > ipmiMaxPassword {
		return fmt.Errorf("the password in %s has %d bytes, but IPMI allows at most %d",
			d.config.PasswordFile, len(password), ipmiMaxPassword)
	}
	host := d.host
	if strings.Contains(host, ":") {
		host = "[" + host + "]" // the client library does not put brackets around IPv6 addresses
	}
	s, err := client.NewClient(host, d.port, d.config.User, password)
	if err != nil {
		return err
	}
	// Power control needs the Operator privilege level (IPMI 2.0, appendix G).
	s.WithTimeout(ipmiTimeout).WithRetry(ipmiRetries).
		WithMaxPrivilegeLevel(types.PrivilegeLevelOperator).WithCipherSuiteID(ipmiSuites...)
	d.session = s
	if err := s.Connect(ctx); err != nil {
		d.drop()
		return explainIPMI(d.config, err)
	}
	d.opened = time.Now()
	return nil
}

// explainIPMI wraps a session error with its likely cause. It matches text because the library has no typed errors
// for these cases.
func explainIPMI(c Config, err error) error {
	if text := strings.ToLower(err.Error()); strings.Contains(text, "rakp") || strings.Contains(text, "privilege") {
		return fmt.Errorf("BMC %s refuses user %q: check the user name and password, "+
			"and that the account may use IPMI over LAN as operator: %w", c.Address, c.User, err)
	}
	return fmt.Errorf("BMC %s does not answer; it may have lost mains power together with the server: %w",
		c.Address, err)
}

// drop discards the session. It logs out in the background, because the BMC may be unreachable.
func (d *ipmi) drop() {
	s := d.session
	d.session, d.missed = nil, 0
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), ipmiTimeout)
		defer cancel()
		_ = s.Close(ctx) // the BMC ends an idle session by itself
	}()
}

func (d *ipmi) Close() {
	d.mu <- struct{}{}
	defer d.mu.unlock()
	if d.session != nil {
		d.drop()
	}
}
