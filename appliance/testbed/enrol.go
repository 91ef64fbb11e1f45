package testbed

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"bumpless/appliance/flows/setup"
)

// The first user of a site that Cluster.CreateSite creates.
const FirstUser, FirstPassword = "anna", "correct horse battery"

// RunSetup runs `bumpless site create` or `bumpless site join` on a blank host, with the host's settings from the
// site file.
// It does not start the daemon. If the command fails, the error has its output.
func (c *Cluster) RunSetup(host string, args ...string) (setup.Result, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	out, err := c.Bed.Host(host).Exec(ctx, slices.Concat([]string{c.options.Binary}, args,
		[]string{"--host-file", HostFile, "--name", host, "--defaults", c.SiteFile(), "--no-start", "--json"})...)
	var line struct{ Setup setup.Result }
	if err == nil {
		err = json.Unmarshal(out, &line)
	}
	return line.Setup, err
}

// CreateSite runs `bumpless site create` on the first host of a blank cluster, and starts its daemon. args are further
// flags.
func (c *Cluster) CreateSite(args ...string) (r setup.Result, err error) {
	host, password := c.options.Hosts[0], filepath.Join(c.options.Dir, "password")
	if err := os.WriteFile(password, []byte(FirstPassword+"\n"), 0o600); err != nil {
		return r, err
	}
	create := append([]string{"site", "create", "test-bed", "--user", FirstUser, "--password-file", password}, args...)
	if _, err := c.RunSetup(host, create...); err != nil {
		return r, err
	}
	if err := c.StartDaemon(host); err != nil {
		return r, err
	}
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if r, err = c.RunSetup(host, create...); err != nil || r.Outcome != setup.Prepared {
			return r, err
		}
	}
	return r, fmt.Errorf("the daemon of %s has not started%s", host, c.Logs())
}

// Join runs `bumpless site join` on a blank host, and starts its daemon. args are further flags.
func (c *Cluster) Join(host, token string, args ...string) error {
	if args = append([]string{"site", "join", token}, args...); isWitness(host) {
		args = append(args, "--witness")
	}
	if _, err := c.RunSetup(host, args...); err != nil {
		return err
	}
	return c.StartDaemon(host)
}

// Enrol turns a blank cluster of two servers and a witness into a site without guests, as a user does. It does not wait
// for the hosts' votes.
func (c *Cluster) Enrol() (setup.Result, error) {
	r, err := c.CreateSite()
	for _, host := range c.options.Hosts[1:] {
		if err == nil && isWitness(host) {
			err = c.Join(host, r.Tokens[1].Text)
		} else if err == nil {
			err = c.Join(host, r.Tokens[0].Text)
		}
	}
	return r, err
}
