package system

import (
	"context"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/output"
	"bumpless/appliance/config"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/host/passthrough"
)

// followInterval is how often the appliance reads the configuration that its daemon has saved.
const followInterval = 2 * time.Second

// loadSite returns the last applied configuration and this machine's host in it. It fails if the machine
// has not been set up.
func loadSite() (site config.Site, host config.Host, err error) {
	c, err := readConfig(configFile)
	if err != nil {
		return site, host, err
	}
	local, _, err := config.LoadLocal(config.DefaultHostFile) // the daemon reports a broken file
	if err != nil {
		return site, host, err
	}
	saved, err := local.Saved()
	if err != nil {
		return site, host, err
	}
	host, ok := saved.Site.Host(c.Name)
	if !ok {
		return site, host, fmt.Errorf("the site's configuration has no host %s", c.Name)
	}
	return saved.Site, host, nil
}

// applyConfig returns a console command that submits a pasted site file, as `bumpless config apply` does.
func applyConfig(conn api.Conn) func(io.Writer, []string) error {
	return func(out io.Writer, args []string) error {
		v := &commands.Runner{
			Screen: &output.Screen{Out: out, Now: time.Now},
			Open:   func() (api.Conn, error) { return conn, nil },
		}
		return v.ChangeConfig(context.Background(), commands.ConfigFlags{}, nil,
			func(ctx context.Context, conn api.Conn, o api.ConfigOptions) (api.ConfigResult, error) {
				return api.ApplyConfig.Call(ctx, conn, api.ApplyConfigRequest{
					Text:          args[len(args)-1],
					File:          "(pasted)",
					ConfigOptions: o,
				})
			})
	}
}

// siteSetting is a part of the site's configuration that the appliance implements outside the daemon.
type siteSetting struct {
	// value returns the configuration fields that the setting depends on.
	value func(config.Site, config.Host) any
	// apply puts the setting into effect. Its context is cancelled when the value changes.
	apply func(context.Context, config.Site, config.Host)
}

func (m *machine) siteSettings(c machineConfig) []siteSetting {
	return []siteSetting{{
		value: func(s config.Site, h config.Host) any { return firewallRules(s, h) },
		apply: func(_ context.Context, s config.Site, h config.Host) { m.applyFirewall(s, h) },
	}, {
		value: func(s config.Site, h config.Host) any { return vlansOf(s, h) },
		apply: func(_ context.Context, s config.Site, h config.Host) {
			if err := setUpNetworks(c, vlansOf(s, h)); err != nil {
				m.log.Error("cannot set up the networks", "error", err)
			}
		},
	}, {
		value: func(s config.Site, _ config.Host) any { return s.Management.Router },
		apply: func(_ context.Context, s config.Site, _ config.Host) {
			m.report(api.AlarmNoRoute, "this host has no route to management.router", setRouter(s.Management.Router))
		},
	}, {
		value: func(s config.Site, _ config.Host) any { return s.NTPServers() },
		apply: func(ctx context.Context, s config.Site, _ config.Host) { m.followNTP(ctx, s.NTPServers()) },
	}, {
		value: func(_ config.Site, h config.Host) any { return h.Devices },
		apply: func(_ context.Context, _ config.Site, h config.Host) {
			if err := passthrough.Prepare(slices.Sorted(maps.Values(h.Devices))); err != nil {
				m.log.Error("cannot prepare the passthrough devices for guests", "error", err)
			}
		},
	}, {
		value: func(s config.Site, _ config.Host) any { return s.PTP },
		apply: func(ctx context.Context, s config.Site, _ config.Host) { m.followClock(ctx, s.PTP, c.Bus) },
	}}
}

// followSite applies the appliance's settings from the configuration once before it returns. Until ctx ends, it then
// applies each setting again when its value changes. The function load returns the configuration. While load fails, the
// settings stay as they are. If it fails at the start, they are applied with zero values, so that a host without a
// configuration can still reach the other hosts.
func followSite(ctx context.Context, load func() (config.Site, config.Host, error), settings []siteSetting) {
	values := make([]any, len(settings))
	stops := make([]context.CancelFunc, len(settings))
	update := func(site config.Site, host config.Host) {
		for i, s := range settings {
			value := s.value(site, host)
			if stops[i] != nil {
				if reflect.DeepEqual(value, values[i]) {
					continue
				}
				stops[i]()
			}
			var applied context.Context
			applied, stops[i] = context.WithCancel(ctx)
			values[i] = value
			s.apply(applied, site, host)
		}
	}
	site, host, _ := load()
	update(site, host)
	go func() {
		for clock.Pause(ctx, followInterval) {
			if site, host, err := load(); err == nil {
				update(site, host)
			}
		}
	}()
}
