// Package ied presents each host as an IEC 61850 IED.
//
//	api.View --> Build --> model.Model --+--> MMS server (Server)
//	                                     +--> GOOSE stream (Publisher)
//	                                     +--> ICD file (ICD)
//
// The server and the publisher are separate processes. The publisher has a raw socket on the station bus, with which an
// attacker could forge a trip. So it listens on no port, and the process that talks to clients has no such socket.
package ied

import (
	"net/netip"
	"strconv"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/frontend"
	"bumpless/iec61850/model"
	"bumpless/iec61850/scl"
)

// Device is what the model takes from the configuration. The rest comes from the view.
type Device struct {
	// Name is the IED name.
	Name       string
	Site, Host string
	Number     int // of the host
	// Bus is the host's bridge to the station bus, or "".
	Bus        string
	TimeSource string
	// Drain is true if the servers' drain objects accept commands.
	Drain bool
	// GOOSE is nil if the host publishes no stream.
	GOOSE *Destination
}

// Destination addresses a GOOSE stream.
type Destination struct {
	MAC         [6]byte
	APPID, VLAN uint16
}

// DeviceOf returns the Device of a host. Its Number is 0 until the cluster has its first configuration.
func DeviceOf(site config.Site, host config.Host) Device {
	c, number := site.Management.IEC61850, site.Numbers.Hosts[host.Name]
	d := Device{
		Name: c.Prefix() + strconv.Itoa(number), Site: site.Site, Host: host.Name, Number: number, Bus: host.BusBridge,
		TimeSource: strings.Join(site.NTPServers(), " "), Drain: len(c.DrainClients) > 0,
	}
	if site.PTP.Client {
		d.TimeSource = "PTP"
	}
	if c.GOOSE.Enabled && host.BusBridge != "" && host.Role == config.Server {
		d.GOOSE = &Destination{VLAN: uint16(c.GOOSE.VLAN)}
		d.GOOSE.MAC, d.GOOSE.APPID = c.GOOSE.Of(number)
	}
	return d
}

// ICD returns the SCL file of the host that has made the view.
func ICD(site config.Site, view api.View) (string, error) {
	host, _ := site.Host(view.Host) // a removed host has no address
	m, err := DeviceOf(site, host).Build(frontend.Snapshot{View: &view, Fresh: true}, time.Now(), nil)
	if err != nil {
		return "", err
	}
	address := host.Management.Address
	if a, err := netip.ParseAddr(address); err != nil || !a.Is4() {
		address = "" // Edition 2 has no IPv6
	}
	return scl.ICD(m, address), nil
}

// follower turns each view into a model.
type follower struct {
	device Device
	views  *frontend.Views
	shown  frontend.Snapshot
	model  *model.Model
}

// refresh builds the model of the current view.
func (f *follower) refresh() error {
	s := f.views.Current()
	m, err := f.device.Build(s, time.Now(), f.model)
	if err == nil {
		f.shown, f.model = s, m
	}
	return err
}
