package station

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"strings"
)

// Page is a client of one host's web page that needs no browser. It accepts any certificate.
type Page struct {
	url    string
	client *http.Client
}

// PageAlarm is an alarm that the web page lists.
type PageAlarm struct{ ID, Subject string }

// LogInToPage logs in with a password. address has the form https://HOST:PORT.
func LogInToPage(ctx context.Context, address, name, password string) (*Page, error) {
	return logInToPage(ctx, strings.TrimSuffix(address, "/"), url.Values{"name": {name}, "password": {password}})
}

// LogInWithLink logs in with a link from `bumpless site web`.
func LogInWithLink(ctx context.Context, link string) (*Page, error) {
	u, err := url.Parse(link)
	if err != nil {
		return nil, err
	}
	return logInToPage(ctx, "https://"+u.Host, u.Query())
}

func logInToPage(ctx context.Context, address string, form url.Values) (*Page, error) {
	jar, err := cookiejar.New(nil)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: true}
	p := &Page{address, &http.Client{Jar: jar, Transport: transport}}
	body, err := p.send(ctx, http.MethodPost, "/login", form.Encode(), "text/html")
	if err != nil {
		p.Close()
		return nil, err
	}
	return p, body.Close()
}

// Close closes the idle connections.
func (p *Page) Close() { p.client.CloseIdleConnections() }

func (p *Page) send(ctx context.Context, method, path, form, accept string) (io.ReadCloser, error) {
	r, err := http.NewRequestWithContext(ctx, method, p.url+path, strings.NewReader(form))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Accept", accept)
	response, err := p.client.Do(r)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK || response.Request.URL.Path == "/login" {
		response.Body.Close()
		return nil, fmt.Errorf("%s %s: %s at %s", method, path, response.Status, response.Request.URL.Path)
	}
	return response.Body, nil
}

// Get returns the HTML of a page.
func (p *Page) Get(ctx context.Context, path string) (string, error) {
	body, err := p.send(ctx, http.MethodGet, path, "", "text/html")
	if err != nil {
		return "", err
	}
	defer body.Close()
	text, err := io.ReadAll(body)
	return string(text), err
}

var alarmElement = regexp.MustCompile(`data-alarm="([^"]*)" data-subject="([^"]*)"`)

// Alarms returns the active alarms. It fails if the page shows that its data is old.
func (p *Page) Alarms(ctx context.Context) (alarms []PageAlarm, err error) {
	text, err := p.Get(ctx, "/alarms")
	if strings.Contains(text, `class="stale"`) {
		return nil, errors.New("the web page has no current data")
	}
	for _, m := range alarmElement.FindAllStringSubmatch(text, -1) {
		alarms = append(alarms, PageAlarm{html.UnescapeString(m[1]), html.UnescapeString(m[2])})
	}
	return alarms, err
}

// Follow holds the event stream of a page open, as a browser does, and calls onEvent for each event. It returns nil
// when ctx ends, and an error if the stream ends first.
func (p *Page) Follow(ctx context.Context, path string, onEvent func(fresh bool)) error {
	body, err := p.send(ctx, http.MethodGet, path, "", "text/event-stream")
	if err != nil {
		return err
	}
	defer body.Close()
	lines := bufio.NewScanner(body)
	for lines.Buffer(nil, 4<<20); lines.Scan() && ctx.Err() == nil; {
		if data, is := strings.CutPrefix(lines.Text(), "data: "); is {
			var event struct{ Fresh bool }
			if err := json.Unmarshal([]byte(data), &event); err != nil {
				return fmt.Errorf("an event of %s: %w", path, err)
			}
			onEvent(event.Fresh)
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	return errors.Join(fmt.Errorf("the event stream of %s has ended", path), lines.Err())
}
