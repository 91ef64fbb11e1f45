package enrolment

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
)

// MaxBody is the maximum size of a request, in bytes.
const MaxBody = 128 << 10

// maxResponse is the maximum size of a response, in bytes. It holds an api.ReleasePart in base64.
const maxResponse = 2 * api.MaxBundlePart

// Client is an api.Conn to the enrolment front end of a server. It does not authenticate the server, so the caller must
// verify each response. Nothing proves that a refusal comes from the site.
type Client struct{ Address string }

// Dial returns a client for the server with that IP address or DNS name.
func Dial(host string) Client { return Client{net.JoinHostPort(host, strconv.Itoa(config.EnrolPort))} }

// Call implements api.Conn. If the front end limits this machine's rate, Call waits for its turn.
func (c Client) Call(ctx context.Context, r *api.Route, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, api.CallTimeout)
	defer cancel()
	for {
		response, err := c.post(ctx, r, request)
		refusal, refused := errors.AsType[*api.Refusal](err)
		if !refused || refusal.Code != api.RateLimited {
			return response, err
		}
		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(time.Second / 2):
		}
	}
}

func (c Client) post(ctx context.Context, r *api.Route, request []byte) ([]byte, error) {
	post, err := http.NewRequestWithContext(ctx, "POST", "https://"+c.Address+"/v1/"+r.Name, bytes.NewReader(request))
	if err != nil {
		return nil, err
	}
	transport := http.Transport{
		DialContext:       (&net.Dialer{Timeout: 10 * time.Second}).DialContext,
		TLSClientConfig:   &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true},
		DisableKeepAlives: true, DisableCompression: true, MaxResponseHeaderBytes: 4 << 10,
	}
	response, err := transport.RoundTrip(post)
	if lookup, ok := errors.AsType[*net.DNSError](err); ok {
		return nil, fmt.Errorf("this machine cannot resolve the name %s: use the server's IP address: %w", lookup.Name, err)
	} else if err != nil {
		return nil, fmt.Errorf("no answer from the server at %s: check the cables, this machine's addresses, "+
			"and that the server's daemon runs: %w", c.Address, err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxResponse))
	if err != nil {
		return nil, fmt.Errorf("read the answer of the server at %s: %w", c.Address, err)
	}
	if response.StatusCode == http.StatusOK {
		return body, nil
	}
	var refusal api.Refusal
	_ = json.Unmarshal(body, &refusal) // the status is reported in any case
	if refusal.Code == "" && refusal.Text == "" {
		return nil, fmt.Errorf("%s answers with HTTP status %d, so it is not a Bumpless server of this release: "+
			"check the address", c.Address, response.StatusCode)
	} else if refusal.Code == "" {
		return nil, fmt.Errorf("the server at %s has failed with status %d: %s", c.Address, response.StatusCode,
			printable(refusal.Text))
	}
	return nil, &api.Refusal{Code: printable(refusal.Code), Text: printable(refusal.Text)}
}

// printable shortens a stranger's text, and replaces the characters that could control a terminal.
func printable(text string) string {
	return strings.Map(func(c rune) rune {
		if unicode.IsPrint(c) {
			return c
		}
		return ' '
	}, fmt.Sprintf("%.1000s", text))
}

// Watch implements api.Conn. The front end has no such requests.
func (Client) Watch(context.Context, *api.Route, []byte, func([]byte) error) error {
	return errors.ErrUnsupported
}

// Open implements api.Conn. The front end has no such requests.
func (Client) Open(context.Context, *api.Route, []byte) (io.ReadWriteCloser, error) {
	return nil, errors.ErrUnsupported
}
