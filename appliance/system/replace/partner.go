package replace

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"time"
)

// discardLog suppresses the HTTP server's messages about failed handshakes, which any machine on the LAN can cause.
var discardLog = log.New(io.Discard, "", 0)

// findTimeout limits how long a host searches one LAN for a new machine. searchInterval is the time between its
// discovery requests.
const findTimeout, searchInterval = 10 * time.Second, time.Second

// maxFound is the maximum number of addresses that a search of one LAN returns.
const maxFound = 16

// Partner is the client with which an existing host sets up a new machine.
type Partner struct {
	http *http.Client
	at   string // base URL of the new machine, set by Find
}

// NewPartner returns a client with which this host sets up a new machine. code is the pairing code that the new machine
// shows on its console; both sides derive their TLS keys from it.
func NewPartner(code Code) (*Partner, error) {
	k, err := code.keys()
	if err != nil {
		return nil, err
	}
	config, err := tlsConfig(k.partner, k.machine)
	if err != nil {
		return nil, err
	}
	return &Partner{http: &http.Client{
		Timeout:   requestTimeout,
		Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true},
	}}, nil
}

// Find searches for the new machine on the interface lan and returns all of its ports that answer there. Later requests
// go to the address that was found last.
func (p *Partner) Find(ctx context.Context, lan string) (ports []PortInfo, err error) {
	addresses, err := search(ctx, lan)
	if err != nil {
		return nil, fmt.Errorf("search %s: %w", lan, err)
	}
	problem := errors.New("no new machine answers on this LAN; " +
		"check that its cable is plugged in and its console shows a pairing code")
	for _, a := range addresses {
		at := fmt.Sprintf("https://%s", a)
		var own PortInfo
		switch err := p.exchange(ctx, at, "/port", struct{}{}, &own); {
		case err == nil:
			p.at, ports = at, append(ports, own)
		case errors.Is(err, errOtherCode):
			problem = errors.New("a new machine answers on this LAN, but has another code; " +
				"compare the pairing code that you typed with the one on its console")
		default:
			problem = err
		}
	}
	if len(ports) == 0 {
		return nil, problem
	}
	return ports, nil
}

// search discovers the new machines on a LAN. It returns HOST:PORT for each, escaped for use in a URL.
func search(ctx context.Context, lan string) (list []string, err error) {
	c, err := net.ListenUDP("udp6", nil)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, findTimeout)
	defer cancel()
	seen := map[string]bool{}
	b := make([]byte, 64)
	for last := false; ctx.Err() == nil && !last; {
		last = len(list) > 0 // after the first reply, search once more to find the machine's other ports
		if _, err := c.WriteToUDP(question,
			&net.UDPAddr{IP: net.IPv6linklocalallnodes, Port: Port, Zone: lan}); err != nil {
			return nil, err
		}
		_ = c.SetReadDeadline(time.Now().Add(searchInterval)) // cannot fail on an open socket
		for len(list) < maxFound {
			n, from, err := c.ReadFromUDP(b)
			if err != nil {
				break // timed out; send the next request
			}
			if bytes.Equal(b[:n], reply) && from.IP.IsLinkLocalUnicast() && !seen[from.String()] {
				seen[from.String()] = true
				list = append(list, fmt.Sprintf("[%s%%25%s]:%d", from.IP, lan, Port))
			}
		}
	}
	return list, nil
}

// Give sends the setup data to the new machine and returns its certificate request.
func (p *Partner) Give(ctx context.Context, place Place) (request string, err error) {
	return request, p.exchange(ctx, p.at, "/place", place, &request)
}

// Certify sends the signed certificate to the new machine, which then starts. It returns the machine's message for the
// operator.
func (p *Partner) Certify(ctx context.Context, certificate string) (message string, err error) {
	return message, p.exchange(ctx, p.at, "/certificate", certificate, &message)
}

func (p *Partner) exchange(ctx context.Context, at, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, at+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	answer, err := p.http.Do(r)
	if err != nil {
		return fmt.Errorf("the new machine: %w", err)
	}
	defer answer.Body.Close()
	if answer.StatusCode == http.StatusOK {
		return decode(answer.Body, out)
	}
	var problem string
	if err := decode(answer.Body, &problem); err != nil {
		return err
	}
	return fmt.Errorf("the new machine reports: %s", problem)
}
