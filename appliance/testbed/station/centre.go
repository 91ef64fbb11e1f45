package station

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Centre is a control centre that uses every channel of a site.
type Centre struct {
	Syslog  *SyslogServer
	Webhook *WebhookServer
	SNMP    *SNMP

	dir string
}

// Ports of the front ends that Centre.Config enables.
const (
	WebPort     = "443"
	MetricsPort = "9443"
	MMSPort     = "102"
	SNMPPort    = "161"
)

// NewCentre starts the receivers at an IP address, for the hosts of the named site. It keeps its files in dir.
func NewCentre(dir, address, site string, hosts []string) (_ *Centre, err error) {
	c := &Centre{dir: dir}
	defer func() {
		if err != nil {
			c.Close()
			err = fmt.Errorf("start the control centre: %w", err)
		}
	}()
	if c.SNMP, err = NewSNMP(dir); err != nil {
		return nil, err
	}
	certificate, err := UtilityCertificate(dir, address)
	if err != nil {
		return nil, err
	}
	if c.Syslog, err = ListenSyslog(address+":6514", certificate); err != nil {
		return nil, err
	}
	if c.Webhook, err = ListenWebhook(address+":8443", certificate, ""); err != nil {
		return nil, err
	}
	return c, c.SNMP.ListenForTraps(address+":162", site, hosts...)
}

// Close stops the receivers.
func (c *Centre) Close() {
	if c.SNMP != nil {
		c.SNMP.Close()
	}
	if c.Syslog != nil {
		c.Syslog.Close()
	}
	if c.Webhook != nil {
		c.Webhook.Close()
	}
}

// Forget drops all that the receivers have recorded.
func (c *Centre) Forget() error {
	c.Syslog.mu.Lock()
	c.Syslog.messages, c.Syslog.invalid = nil, nil
	c.Syslog.mu.Unlock()
	c.Webhook.mu.Lock()
	c.Webhook.bodies = nil
	c.Webhook.mu.Unlock()
	return os.Truncate(c.SNMP.trapLog(), 0)
}

// Files returns the content of the files that Config names, by their base names.
func (c *Centre) Files() (map[string]string, error) {
	files := map[string]string{}
	for _, name := range []string{"ca.crt", "authentication", "privacy"} {
		content, err := os.ReadFile(filepath.Join(c.dir, name))
		if err != nil {
			return nil, err
		}
		files[name] = string(content)
	}
	return files, nil
}

// Config returns the section of a site file that enables all channels. The hosts must have Files in filesDir.
func (c *Centre) Config(filesDir string) string {
	return fmt.Sprintf(`management:
  web: {enabled: true}
  metrics: {enabled: true}
  iec61850: {enabled: true, plain: true}
  snmp: %s
  syslog: {server: %q, ca_file: %s/ca.crt}
  webhook: {url: %q, ca_file: %[3]s/ca.crt}
`, strings.ReplaceAll(c.SNMP.Config(), c.dir, filesDir), c.Syslog.Address(), filesDir, c.Webhook.URL)
}

// Watcher follows one host on every channel. It is not safe for concurrent use.
type Watcher struct {
	Page    *Page
	Gateway *Gateway

	centre                  *Centre
	host, address, certFile string
}

// Watch connects to a host at its management address. link is a login link of its web page, and certFile is a user's
// certificate for its metrics.
func (c *Centre) Watch(ctx context.Context, host, address, link, certFile string) (w *Watcher, err error) {
	w = &Watcher{centre: c, host: host, address: address, certFile: certFile}
	if w.Page, err = LogInWithLink(ctx, link); err != nil {
		return nil, err
	}
	if w.Gateway, err = DialGateway(address+":"+MMSPort, nil, 1); err != nil {
		w.Page.Close()
		return nil, err
	}
	return w, nil
}

// Close disconnects from the host.
func (w *Watcher) Close() {
	w.Page.Close()
	w.Gateway.Close()
}

// Channel is one way in which a control centre learns of alarms.
type Channel struct {
	Name string
	// Active reports whether the channel shows the alarm, which has the form "ID SUBJECT". It returns an error if the
	// channel knows nothing.
	Active func(ctx context.Context, alarm string) (bool, error)
}

// Channels returns all channels of the host.
func (w *Watcher) Channels() []Channel {
	c := w.centre
	return []Channel{
		polled("the web page", func(ctx context.Context) (list []string, err error) {
			alarms, err := w.Page.Alarms(ctx)
			for _, a := range alarms {
				list = append(list, a.ID+" "+a.Subject)
			}
			return list, err
		}),
		polled("a Prometheus scrape", func(ctx context.Context) ([]string, error) {
			s, err := ScrapeMetrics(ctx, w.address+":"+MetricsPort, w.certFile)
			if err != nil {
				return nil, err
			}
			return s.Alarms()
		}),
		polled("snmpwalk", func(ctx context.Context) ([]string, error) { return c.SNMP.Alarms(ctx, w.address) }),
		notified("an SNMP trap", func() ([]string, error) { return c.SNMP.AlarmChanges(w.host) }),
		notified("syslog", func() ([]string, error) { return c.Syslog.AlarmChanges(w.host) }),
		notified("the webhook", func() ([]string, error) { return c.Webhook.AlarmChanges(w.host), nil }),
		notified("an MMS report", w.Gateway.AlarmChanges),
	}
}

// polled returns a channel that lists the active alarms.
func polled(name string, list func(context.Context) ([]string, error)) Channel {
	return Channel{name, func(ctx context.Context, alarm string) (bool, error) {
		alarms, err := list(ctx)
		return slices.Contains(alarms, alarm), err
	}}
}

// notified returns a channel that reports changes. An alarm is inactive only after a message that clears it.
func notified(name string, changes func() ([]string, error)) Channel {
	return Channel{name, func(_ context.Context, alarm string) (bool, error) {
		list, err := changes()
		for _, change := range slices.Backward(list) {
			if change == "raised "+alarm || change == "cleared "+alarm {
				return change == "raised "+alarm, err
			}
		}
		return false, errors.Join(err, fmt.Errorf("no message names the alarm; the messages are %q", list))
	}}
}

// Expect returns an error unless the channel knows that the alarm is active, or that it is not.
func (c Channel) Expect(ctx context.Context, alarm string, want bool) error {
	active, err := c.Active(ctx, alarm)
	if err != nil {
		return fmt.Errorf("%s: %w", c.Name, err)
	} else if active != want {
		return fmt.Errorf("%s shows %s = %v; want %v", c.Name, alarm, active, want)
	}
	return nil
}
