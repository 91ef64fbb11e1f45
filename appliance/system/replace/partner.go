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

// silent: what strangers try at the port is no news.
var silent = log.New(io.Discard, "", 0)

// findWait is how long a LAN is searched, and askAgain how often it is asked.
const findWait, askAgain = 10 * time.Second, time.Second

// maxFound bounds the machines that are looked at in a LAN.
const maxFound = 16

// Partner sets up the new machine that has a code.
type Partner struct {
	http *http.Client
	at   string // of the machine, for requests
}

// NewPartner for the code that a person has typed.
func NewPartner(code Code) (*Partner, error) {
	k, err := code.keys()
	if err != nil {
		return nil, err
	}
	config, err := tlsConfig(k.partner, k.machine)
	if err != nil {
		return nil, err
	}
	return &Partner{http: &http.Client{Timeout: exchangeWait, Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}}, nil
}

// Find the machine in the LAN of an interface. Several of its ports may be there. Later requests
// take the way that was found last.
func (p *Partner) Find(ctx context.Context, lan string) (ports []Own, err error) {
	addresses, err := search(ctx, lan)
	if err != nil {
		return nil, fmt.Errorf("search %s: %w", lan, err)
	}
	problem := errors.New("no new machine answers there: is its cable plugged in, and does its console show a code?")
	for _, a := range addresses {
		at := fmt.Sprintf("https://%s", a)
		var own Own
		switch err := p.exchange(ctx, at, "/port", struct{}{}, &own); {
		case err == nil:
			p.at, ports = at, append(ports, own)
		case errors.Is(err, errOtherCode):
			problem = errors.New("a new machine answers there, with another code: compare yours with what its console shows")
		default:
			problem = err
		}
	}
	if len(ports) == 0 {
		return nil, problem
	}
	return ports, nil
}

// search a LAN for machines that wait. Returns HOST:PORT of each, for an URL.
func search(ctx context.Context, lan string) (list []string, err error) {
	c, err := net.ListenUDP("udp6", nil)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, findWait)
	defer cancel()
	seen := map[string]bool{}
	b := make([]byte, 64)
	for last := false; ctx.Err() == nil && !last; {
		last = len(list) > 0 // once more, for its other ports
		if _, err := c.WriteToUDP(question, &net.UDPAddr{IP: net.IPv6linklocalallnodes, Port: Port, Zone: lan}); err != nil {
			return nil, err
		}
		_ = c.SetReadDeadline(time.Now().Add(askAgain)) // an open socket takes it
		for len(list) < maxFound {
			n, from, err := c.ReadFromUDP(b)
			if err != nil {
				break // ask again
			}
			if bytes.Equal(b[:n], reply) && from.IP.IsLinkLocalUnicast() && !seen[from.String()] {
				seen[from.String()] = true
				list = append(list, fmt.Sprintf("[%s%%25%s]:%d", from.IP, lan, Port))
			}
		}
	}
	return list, nil
}

// Give the machine its place. Returns the request for its certificate.
func (p *Partner) Give(ctx context.Context, place Place) (request string, err error) {
	return request, p.exchange(ctx, p.at, "/place", place, &request)
}

// Certify the machine, which then starts. Returns what it says.
func (p *Partner) Certify(ctx context.Context, certificate string) (said string, err error) {
	return said, p.exchange(ctx, p.at, "/certificate", certificate, &said)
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
	return fmt.Errorf("the new machine says: %s", problem)
}
