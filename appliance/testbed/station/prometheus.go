package station

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Scrape is the text of a host's metrics.
type Scrape string

// ScrapeMetrics fetches the metrics at ADDRESS:PORT with a user's certificate, whose key is in the file next to it. It
// accepts any server certificate, because the test bed's hosts sign their own.
func ScrapeMetrics(ctx context.Context, address, certFile string) (Scrape, error) {
	keyFile := certFile // as `bumpless user login` stores it
	if base, separate := strings.CutSuffix(certFile, ".crt"); separate {
		keyFile = base + ".key"
	}
	pair, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		return "", err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+address+"/metrics", nil)
	if err != nil {
		return "", err
	}
	response, err := (&http.Transport{
		TLSClientConfig:   &tls.Config{Certificates: []tls.Certificate{pair}, InsecureSkipVerify: true},
		DisableKeepAlives: true,
	}).RoundTrip(request)
	if err != nil {
		return "", fmt.Errorf("scrape %s: %w", address, err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("scrape %s: %s: %.300s", address, response.Status, text)
	}
	return Scrape(text), err
}

// Check returns an error unless promtool accepts the scrape.
func (s Scrape) Check(ctx context.Context) error {
	c := exec.CommandContext(ctx, "promtool", "check", "metrics")
	c.Stdin = strings.NewReader(string(s))
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("promtool check metrics: %w: %s", err, out)
	}
	return nil
}

// Value returns the value of a series, which is written as in the scrape, and reports whether the series exists.
func (s Scrape) Value(series string) (float64, bool) {
	_, rest, _ := strings.Cut(string(s), "\n"+series+" ")
	text, _, _ := strings.Cut(rest, "\n")
	value, err := strconv.ParseFloat(text, 64)
	return value, err == nil
}

var alarmSeries = regexp.MustCompile(
	`(?m)^bumpless_alarm_active\{id="([^"]*)",priority="\w+",state="(?:new|acknowledged)",subject="(.*)"\} 1$`)

// Alarms returns the alarms that are neither hidden nor shelved, each as "ID SUBJECT", sorted. It returns an error if
// the host's view is old.
func (s Scrape) Alarms() (alarms []string, err error) {
	if fresh, _ := s.Value("bumpless_view_fresh"); fresh != 1 {
		return nil, fmt.Errorf("the host has no current view: %.300s", s)
	}
	for _, m := range alarmSeries.FindAllStringSubmatch(string(s), -1) {
		alarms = append(alarms, m[1]+" "+m[2])
	}
	slices.Sort(alarms)
	return alarms, nil
}
