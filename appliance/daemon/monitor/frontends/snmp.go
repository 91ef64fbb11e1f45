package frontends

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/daemon/evidence/outbox"
	"bumpless/appliance/frontend/snmp"
	"bumpless/appliance/host/atomicfile"
)

func snmpSpec(d Deps) Spec {
	var boots uint32 // of the last process
	return Spec{
		Name:     snmp.Name,
		Delivers: func() bool { return len(d.Config.Current().Management.SNMP.Traps) > 0 },
		Ports:    func(site config.Site) []config.ListenPort { return site.Management.SNMP.Ports() },
		Settings: func(site config.Site, _ config.Host) (any, bool, error) {
			if !site.Management.SNMP.Enabled {
				return nil, false, nil
			}
			s, err := snmpSettings(site, d.Self)
			return s, true, err
		},
		Open: func(site config.Site, _ config.Host) ([]*os.File, error) {
			var err error
			if boots, err = countBoot(filepath.Join(site.StateDir, "snmp-boots"), boots, time.Now()); err != nil {
				// The agent must be able to report a failed disk, and the clock also keeps the count rising.
				d.Log.Warn("cannot save the SNMP engine's boot count", "error", err)
			}
			count, err := pipeWith(binary.BigEndian.AppendUint32(nil, boots))
			if err != nil {
				return nil, err
			}
			var receivers []string
			for _, r := range site.Management.SNMP.Traps {
				receivers = append(receivers, r.AddrPort().String())
			}
			if receivers == nil {
				return []*os.File{count}, nil
			}
			changes, err := d.openFeed(outbox.Subscription{Name: snmp.Name, Address: strings.Join(receivers, " ")})
			return append([]*os.File{count}, changes...), err
		},
	}
}

func snmpSettings(site config.Site, host string) (snmp.Settings, error) {
	c := site.Management.SNMP
	s := snmp.Settings{Site: site.Site, Host: host, Contact: c.Contact, EngineID: snmp.EngineID(site.Site, host)}
	for _, u := range c.Users {
		authentication, err1 := readPassphrase(u.AuthenticationFile)
		privacy, err2 := readPassphrase(u.PrivacyFile)
		if err := errors.Join(err1, err2); err != nil {
			return s, fmt.Errorf("read the passphrases of the SNMP user %s: %w", u.Name, err)
		}
		user, err := snmp.NewUser(u, s.EngineID, authentication, privacy)
		if err != nil {
			return s, err
		}
		s.Users = append(s.Users, user)
	}
	for _, r := range c.Traps {
		s.Receivers = append(s.Receivers, snmp.Receiver{Address: r.AddrPort(), User: r.User})
	}
	return s, nil
}

func readPassphrase(path string) (string, error) {
	text, err := readSmallFile(path)
	passphrase := strings.TrimRight(string(text), "\r\n")
	if err == nil && (len(passphrase) < 8 || len(passphrase) > 255) { // RFC 3414, 11.2
		err = fmt.Errorf("%s must contain 8 to 255 bytes", path)
	}
	return passphrase, err
}

// bootEpoch is the time from which countBoot counts minutes.
var bootEpoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// countBoot returns the next snmpEngineBoots, even together with an error, and saves it at path. last is the count that
// this daemon has used before, or 0.
//
// A trap receiver silently drops messages with a lower count than it has seen. So the count is at least the number of
// minutes since bootEpoch, and still rises if the file is lost or the host's machine is replaced.
func countBoot(path string, last uint32, now time.Time) (uint32, error) {
	// A missing or damaged file counts as 0.
	text, _ := readSmallFile(path)
	saved, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 30)
	if err != nil {
		saved = 0
	}
	// The highest value would lock the engine (RFC 3414, 2.2.2).
	boots := min(max(int64(saved)+1, int64(last)+1, int64(now.Sub(bootEpoch)/time.Minute)), math.MaxInt32-1)
	return uint32(boots), atomicfile.Write(path, fmt.Appendln(nil, boots), 0o600)
}

// pipeWith returns a pipe from which a process can read content, which must fit into the pipe's buffer.
func pipeWith(content []byte) (*os.File, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer w.Close()
	if _, err := w.Write(content); err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}
