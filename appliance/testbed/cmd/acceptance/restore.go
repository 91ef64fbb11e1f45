package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/testbed/observer"
	"bumpless/appliance/testbed/refsite"
)

// wipe describes the loss of all disks, and the restore from a backup.
type wipe struct {
	period // from the power cut until the guests publish again
	// written is the number of the gateway's acknowledged writes when the backup began.
	written uint64
}

// restore backs the running site up to the laptop, wipes all hosts, and restores the site.
func (s *story) restore() error {
	s.via = refsite.HostA
	if err := errors.Join(s.setBackupKey(), os.Mkdir(s.site.Laptop("backups"), 0o700)); err != nil {
		return err
	}
	if _, _, err := s.awaitRecords(); err != nil {
		return err
	}
	// The gateway must have more writes than it would count on the vendor's image.
	var first uint64
	if err := s.awaitBus("the gateway to write to its disk", refsite.Gateway, func(x observer.Sighting) bool {
		first = cmp.Or(first, x.Report.DiskWritten)
		return x.Report.DiskWritten > first
	}); err != nil {
		return err
	}
	from := []string{"--dir", "backups", "--backup-key", "backup.key"}
	began, written := time.Now(), s.last(refsite.Gateway).Report.DiskWritten
	if err := inSequence(
		s.command("backup", "create", "--dir", "backups"),
		s.command("backup", "verify", "--dir", "backups"),
		s.command(append([]string{"backup", "verify"}, from...)...),
		func() error { return s.fault("after the backup", 2) },
		func() error { return s.capture().check(period{began, time.Now()}, allowance{}) },
	); err != nil {
		return err
	}
	s.logf("all hosts lose their power and their disks; the laptop has the backup, its key and the CA's certificate")
	s.allowed = allowance{restarts: refsite.Guests, unprotected: true}
	if err := s.site.Machines.(*refsite.Packages).Wipe(); err != nil {
		return err
	}
	cut := time.Now()
	s.wipe = wipe{period{cut, cut}, written}
	if err := inSequence(
		s.command(append([]string{"backup", "extract", "saved"}, from...)...),
		func() error { return s.site.SaveCA("old-ca.crt") },
		func() error { return s.site.Install(s.ctx) },
		func() error { return s.awaitDaemon(refsite.HostA) },
		func() error { return s.awaitStatus("the hosts to form a cluster", healthy) },
		s.command(append([]string{"restore", "--all", "--signed-by", "old-ca.crt"}, from...)...),
	); err != nil {
		return err
	}
	for _, guest := range refsite.Guests {
		if err := s.awaitBoot(guest, cut); err != nil {
			return err
		}
	}
	s.wipe.to = time.Now()
	if err := s.awaitBus("the gateway to read its disk", refsite.Gateway, func(x observer.Sighting) bool {
		return x.Report.DiskPasses > 0
	}); err != nil {
		return err
	}
	for _, x := range within(s.capture().reports[refsite.Gateway], period{cut, time.Now()}) {
		if found := x.Report.DiskWritten; found > 0 {
			s.logf("%s had %d writes on its disk when the backup began, and finds %d", refsite.Gateway, written, found)
			if found >= written {
				return nil
			}
			break
		}
	}
	return fmt.Errorf("%s has not got the %d writes back that it had before the backup", refsite.Gateway, written)
}

// setBackupKey creates a backup key on the laptop, and adds its public key to the configuration.
func (s *story) setBackupKey() error {
	var answer struct {
		Key    string `json:"public_key"`
		Config api.Config
	}
	for _, args := range [][]string{{"backup", "keygen", "backup.key"}, {"config", "show"}} {
		out, err := s.quietly(append(args, "--json")...)
		if err := errors.Join(err, json.Unmarshal(out, &answer)); err != nil {
			return err
		}
	}
	site, err := config.Parse("config show", []byte(answer.Config.Text))
	if err != nil {
		return err
	}
	site.Backup.PublicKeys = []string{answer.Key}
	if err := os.WriteFile(s.site.Laptop("next.yaml"), site.YAML(), 0o600); err != nil {
		return err
	}
	return s.do("config", "apply", "next.yaml", "--yes")
}
