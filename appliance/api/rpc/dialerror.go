package rpc

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"strings"
	"syscall"

	"bumpless/appliance/api"
)

// connectionError wraps a connection error with its likely cause and a remedy.
func (c *Client) connectionError(route *api.Route, err error) error {
	switch {
	case c.socket != "" && errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("only root may use %s: run as root, or pass --host NAME --cert FILE", c.socket)
	case c.socket != "" && (errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, fs.ErrNotExist)):
		return fmt.Errorf("the daemon of this host does not answer (%s): check `systemctl status bumpless` "+
			"(on an appliance: `log`), or ask another host with --host NAME --cert FILE", c.socket)
	}
	if mistrust := c.certificateError(err); mistrust != nil {
		return mistrust
	}
	return fmt.Errorf("%s on %s: %w", route.Name, c.name, api.ConnectionError(err))
}

// certificateError returns a descriptive error if either side rejected the other's certificate, and nil otherwise.
func (c *Client) certificateError(err error) error {
	var unknown x509.UnknownAuthorityError
	if errors.As(err, &unknown) {
		return fmt.Errorf("%s's certificate is not signed by %s: check that --ca names this site's CA", c.name,
			cmp.Or(c.ca, "the site's CA"))
	}
	var failed *tls.CertificateVerificationError
	if errors.As(err, &failed) {
		return fmt.Errorf("%s's certificate is rejected: %w", c.name, failed.Err)
	}
	// crypto/tls does not export the type of the peer's alert (RFC 8446, 6.2), so match its text. The alert
	// "certificate required" also means a wrong CA: a client sends no certificate unless it is signed by a CA that the
	// server lists.
	var alert *net.OpError
	if !errors.As(err, &alert) || alert.Op != "remote error" {
		return nil
	}
	mine, reason := cmp.Or(c.cert, "this certificate"), strings.TrimPrefix(alert.Err.Error(), "tls: ")
	switch reason {
	case "certificate required", "unknown certificate authority":
		return rejection("%s rejects %s: it is not signed by this site's CA", c.name, mine)
	case "bad certificate": // the alert does not carry the reason
		return rejection("%s rejects %s: bad certificate: it may be revoked; `bumpless history audit --result refused` "+
			"shows the reason, and `bumpless pki` creates a new certificate", c.name, mine)
	}
	if !strings.Contains(reason, "certificate") {
		return nil
	}
	return rejection("%s rejects %s: %s", c.name, mine, reason)
}

// rejectionError is a message whose cause is api.ErrCertificateRejected.
type rejectionError string

func rejection(format string, args ...any) error { return rejectionError(fmt.Sprintf(format, args...)) }

func (e rejectionError) Error() string { return string(e) }
func (e rejectionError) Unwrap() error { return api.ErrCertificateRejected }
