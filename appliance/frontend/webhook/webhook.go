// Package webhook is the front end that posts each raised and each cleared alarm to an HTTPS server, one at a time and
// in order.
package webhook

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/frontend"
	"bumpless/appliance/frontend/feed"
	"bumpless/appliance/host/clock"
)

// Name is the name of the front end.
const Name = "webhook"

// Program is the front end's process. Its only file is the connection of package feed.
var Program = frontend.Program(Name, func(ctx context.Context, env frontend.Env[Settings]) error {
	return (&poster{env, newClient(env.Settings)}).run(ctx, feed.NewClient(env.Files[0]))
})

// Settings are the settings of the front end.
type Settings struct {
	Site, Host, URL string
	// CAs holds the trusted certificates, in PEM. If it is empty, the system's CAs are trusted.
	CAs   []byte
	Token string
}

// Body is the JSON body of a request.
type Body struct {
	// Version is 1.
	Version int `json:"version"`
	// Event is raised, cleared or Lost.
	Event string `json:"event"`
	// Key identifies the alarm. It is the same on every host, for the raising and for the clearing.
	Key  string `json:"key"`
	Site string `json:"site"`
	// Host is the sender, and Number counts the sender's changes of alarms. A retry repeats both.
	Host   string `json:"host"`
	Number uint64 `json:"number"`
	// AtMs is when the sender saw the change, in milliseconds since 1970.
	AtMs int64  `json:"at_ms"`
	Test bool   `json:"test"`
	Text string `json:"text"`
	// Alarm is nil if Event is Lost.
	Alarm       *api.Alarm `json:"alarm,omitempty"`
	Consequence string     `json:"consequence,omitempty"`
	Remedy      string     `json:"remedy,omitempty"`
}

// Lost is the event that stands for changes which were deleted before they could be posted.
const Lost = "lost"

const (
	timeout = 10 * time.Second
	// The pause before a retry doubles from minRetryDelay to maxRetryDelay.
	minRetryDelay, maxRetryDelay = time.Second, time.Minute
	// maxResponseBytes bounds the header of a response, and the part of its body that is read.
	maxResponseBytes = 64 << 10
)

// errRejected is the error of a request whose content the receiver refuses. Retries would hold up all later alarms.
var errRejected = errors.New("the request is not repeated")

var rejections = []int{http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity}

func newClient(s Settings) *http.Client {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if len(s.CAs) > 0 {
		config.RootCAs = x509.NewCertPool()
		config.RootCAs.AppendCertsFromPEM(s.CAs)
	}
	return &http.Client{
		Timeout: timeout,
		// A redirect would send the alarm and the token to a server that is not in the configuration.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{
			TLSClientConfig: config, TLSHandshakeTimeout: timeout, IdleConnTimeout: timeout,
			MaxResponseHeaderBytes: maxResponseBytes, DisableCompression: true,
		},
	}
}

type poster struct {
	frontend.Env[Settings]
	client *http.Client
}

// run posts the changes from the feed. It returns when ctx ends or the daemon does not answer.
func (p *poster) run(ctx context.Context, changes *feed.Client) error {
	for confirmed := (feed.Position{}); ctx.Err() == nil; {
		b, err := changes.Read()
		if err != nil {
			return err
		}
		if n := len(b.Gaps); n > 0 && !p.deliver(ctx, p.lost(b.Gaps[0].First, b.Gaps[n-1].Last)) {
			return nil
		}
		for _, c := range b.Alarms {
			if c.State != feed.Raised && c.State != feed.Cleared {
				continue
			}
			if !p.deliver(ctx, p.body(c)) {
				return nil
			}
			if err := changes.Confirm(feed.Position{Alarm: c.Number}); err != nil {
				return err
			}
		}
		if b.End != confirmed {
			if err := changes.Confirm(b.End); err != nil {
				return err
			}
			confirmed = b.End
		}
	}
	return nil
}

func (p *poster) body(c feed.Change) Body {
	s, a := p.Settings, c.Alarm
	return Body{
		Version: 1, Event: string(c.State), Key: fmt.Sprintf("%s/%s/%s", s.Site, a.ID, a.Subject),
		Site: s.Site, Host: s.Host, Number: c.Number, AtMs: c.AtMs, Test: a.ID == api.AlarmTest,
		Text:  fmt.Sprintf("%s: %s alarm %s %s: %s", s.Site, a.Priority, a.Key(), c.State, a.Text),
		Alarm: &a, Consequence: a.ID.Type().Consequence, Remedy: a.ID.Type().Remedy,
	}
}

func (p *poster) lost(first, last uint64) Body {
	s := p.Settings
	return Body{
		Version: 1, Event: Lost, Key: fmt.Sprintf("%s/%s/%s/%d", s.Site, Lost, s.Host, last),
		Site: s.Site, Host: s.Host, Number: last, AtMs: time.Now().UnixMilli(),
		Text: fmt.Sprintf("%s: host %s has deleted changes of alarms between the numbers %d and %d before it could "+
			"post them; run `bumpless alarm list` for the present state", s.Site, s.Host, first, last),
	}
}

// deliver posts b until the receiver accepts or rejects it. It returns false if ctx ends first.
func (p *poster) deliver(ctx context.Context, b Body) bool {
	delay := clock.Backoff{Min: minRetryDelay, Max: maxRetryDelay}
	for {
		err := p.post(ctx, b)
		if err == nil {
			p.Report("")
			if b.Test && b.Event == string(feed.Raised) {
				p.Tested(frontend.Test{Subject: b.Alarm.Subject, State: api.ChannelDelivered})
			}
			return true
		}
		p.Report("cannot post an alarm: " + err.Error())
		if errors.Is(err, errRejected) {
			return true
		}
		if !clock.Pause(ctx, delay.Next()) {
			return false
		}
	}
}

func (p *poster) post(ctx context.Context, b Body) error {
	text, _ := json.Marshal(b) // it has only strings and numbers
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, p.Settings.URL, bytes.NewReader(text))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("User-Agent", "bumpless")
	if p.Settings.Token != "" {
		r.Header.Set("Authorization", "Bearer "+p.Settings.Token)
	}
	response, err := p.client.Do(r)
	if withURL := new(url.Error); errors.As(err, &withURL) {
		return withURL.Err // the alarm's text reaches other channels, which need not learn the URL
	}
	if err != nil {
		return err
	}
	defer response.Body.Close()
	_, _ = io.CopyN(io.Discard, response.Body, maxResponseBytes) // only lets the connection be used again
	switch status := response.StatusCode; {
	case status/100 == 2:
		return nil
	case slices.Contains(rejections, status):
		return fmt.Errorf("the receiver has answered with the status %d; %w", status, errRejected)
	default:
		return fmt.Errorf("the receiver has answered with the status %d", status)
	}
}
