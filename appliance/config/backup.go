package config

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strings"
)

// Backup configures the site's backups.
type Backup struct {
	// PublicKeys lists the keys for which backups are encrypted, at most 8, as `bumpless backup keygen` prints them.
	// The private key of any one reads a backup. No host stores a private key. Default none: no backup can be made.
	PublicKeys []string `yaml:"public_keys"`
	// Target is where the servers store backups: sftp://USER@ADDRESS:PORT/DIRECTORY, or the absolute path of a
	// directory that every server has mounted. The directory must exist. The port is 22 if it is left out. Default
	// none: each command needs --dir.
	Target string `yaml:"target"`
	// ServerKey is the fingerprint of the SFTP server's key, as `ssh-keygen -l` prints it: SHA256:... Required for an
	// sftp target.
	ServerKey string `yaml:"server_key"`
	// IntervalHours is the time between scheduled backups, in hours, 0 to 8784. It needs a target. Default 0: no
	// schedule.
	IntervalHours int `yaml:"interval_hours"`
	// Window is the period in which a scheduled backup may start, as in drills[].window. Default none: at any time.
	Window string `yaml:"window"`
	// VerifyDays is the time between scheduled verifications, in days, 0 to 3660. A verification follows a scheduled
	// backup, and reads all of it. 0 disables it. Default 7.
	VerifyDays int `yaml:"verify_days"`
	// Keep is the number of complete backups that the target keeps, 0 to 1000. Older ones are deleted after each
	// backup. 0 keeps all. Default 30.
	Keep int `yaml:"keep"`
	// RateMbitPerS limits the rate at which a backup, a verification or a restore drill transfers data, in Mbit/s, 1 to
	// 1000000. Default 200.
	RateMbitPerS int `yaml:"rate_mbit_per_s"`
	// Exclude lists the guests of which a backup contains only the definition. Default none.
	Exclude []string `yaml:"exclude"`
}

// SFTP is a directory on an SFTP server.
type SFTP struct {
	User    string
	Address string // HOST:PORT
	Dir     string
}

// SFTP returns the target, and whether it is a valid sftp URL.
func (b Backup) SFTP() (SFTP, bool) {
	u, err := url.Parse(b.Target)
	if err != nil || u.Scheme != "sftp" || u.User.Username() == "" || u.Hostname() == "" || u.Path == "" ||
		u.RawQuery != "" || u.Fragment != "" {
		return SFTP{}, false
	}
	_, password := u.User.Password()
	return SFTP{u.User.Username(), net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "22")), u.Path}, !password
}

var (
	publicKey   = regexp.MustCompile(`^age1[02-9ac-hj-np-z]{58}$`)
	fingerprint = regexp.MustCompile(`^SHA256:[0-9A-Za-z+/]{43}$`)
)

// backup never quotes a key or a URL in an error, because a user may have pasted a secret.
func (c *checker) backup(s Site) {
	b := s.Backup
	c.must(len(b.PublicKeys) <= 8, "$.backup.public_keys", "%d keys, at most 8", len(b.PublicKeys))
	for i, key := range b.PublicKeys {
		c.must(publicKey.MatchString(key), fmt.Sprintf("$.backup.public_keys[%d]", i),
			"want the public key that `bumpless backup keygen` prints, which starts with age1")
	}
	_, remote := b.SFTP()
	if strings.HasPrefix(b.Target, "/") {
		c.path("$.backup.target", b.Target, maxPath)
	} else {
		c.must(b.Target == "" || remote && len(b.Target) <= maxPath, "$.backup.target",
			"want an absolute path, or sftp://USER@ADDRESS/DIRECTORY without a password")
	}
	c.must(!remote || fingerprint.MatchString(b.ServerKey), "$.backup.server_key",
		"want the fingerprint of the server's key, as `ssh-keygen -l` prints it: SHA256:...")
	c.must(remote || b.ServerKey == "", "$.backup.server_key", "the target is no SFTP server: leave it out")
	c.between("$.backup.interval_hours", b.IntervalHours, 0, 8784)
	c.must(b.IntervalHours == 0 || b.Target != "" && len(b.PublicKeys) > 0, "$.backup.interval_hours",
		"%d, but a schedule needs backup.target and backup.public_keys", b.IntervalHours)
	if b.Window != "" {
		_, err := ParseWindow(b.Window)
		c.must(err == nil, "$.backup.window", "%v", err)
	}
	c.between("$.backup.verify_days", b.VerifyDays, 0, 3660)
	c.between("$.backup.keep", b.Keep, 0, 1000)
	c.between("$.backup.rate_mbit_per_s", b.RateMbitPerS, 1, 1_000_000)
	for i, guest := range b.Exclude {
		c.must(name.MatchString(guest), fmt.Sprintf("$.backup.exclude[%d]", i), "%.60q: %s", guest, nameRule)
	}
}
