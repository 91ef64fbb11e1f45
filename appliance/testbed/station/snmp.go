package station

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"bumpless/appliance/frontend/snmp"
)

// BaseMIBs is the directory into which install.sh unpacks the standard MIB modules.
const BaseMIBs = "/usr/local/lib/bumpless-tests/mibs"

// The credentials of an SNMP station. It uses SHA-256 and AES-128.
const (
	SNMPUser                     = "noc"
	SNMPAuthenticationPassphrase = "station-authentication"
	SNMPPrivacyPassphrase        = "station-privacy"
)

// SNMP is a management station that runs the programs of Net-SNMP with the product's MIB.
type SNMP struct {
	dir string
	// trapAddress and stopTraps are set by ListenForTraps.
	trapAddress string
	stopTraps   func()
}

// NewSNMP returns a station that keeps its files in dir, which the hosts must be able to read.
func NewSNMP(dir string) (*SNMP, error) {
	err := os.MkdirAll(filepath.Join(dir, "mibs"), 0o755)
	for name, content := range map[string]string{
		"mibs/BUMPLESS-MIB": snmp.MIB(), "authentication": SNMPAuthenticationPassphrase, "privacy": SNMPPrivacyPassphrase,
	} {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	for _, name := range []string{"SNMPv2-SMI", "SNMPv2-TC", "SNMPv2-CONF", "SNMPv2-MIB", "SNMP-FRAMEWORK-MIB"} {
		text, readErr := os.ReadFile(filepath.Join(BaseMIBs, name+".mib"))
		err = errors.Join(err, readErr, os.WriteFile(filepath.Join(dir, "mibs", name), text, 0o600))
	}
	return &SNMP{dir: dir}, err
}

// MIBDir returns the directory that has BUMPLESS-MIB and the modules that it needs.
func (s *SNMP) MIBDir() string { return filepath.Join(s.dir, "mibs") }

// Config returns the value of management.snmp in one line of YAML. It includes the receiver of ListenForTraps.
func (s *SNMP) Config() string {
	traps := ""
	if s.trapAddress != "" {
		traps = fmt.Sprintf(", traps: [{address: %q, user: %s}]", s.trapAddress, SNMPUser)
	}
	return fmt.Sprintf("{enabled: true, users: [{name: %s, authentication_file: %s, privacy_file: %s}]%s}", SNMPUser,
		filepath.Join(s.dir, "authentication"), filepath.Join(s.dir, "privacy"), traps)
}

func (s *SNMP) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	c := exec.CommandContext(ctx, program, args...)
	c.Env = append(os.Environ(), "MIBDIRS="+s.MIBDir(), "MIBS=BUMPLESS-MIB:SNMPv2-MIB", "SNMPCONFPATH="+s.dir,
		"SNMP_PERSISTENT_DIR="+filepath.Join(s.dir, "state"))
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return c
}

// Run runs a program such as snmpget with the station's credentials, which args may override. The output has one line
// "NAME = VALUE" for each instance.
func (s *SNMP) Run(ctx context.Context, program string, args ...string) (string, error) {
	c := s.command(ctx, program, append([]string{
		"-v3", "-l", "authPriv", "-u", SNMPUser, "-a", "SHA-256", "-A", SNMPAuthenticationPassphrase,
		"-x", "AES", "-X", SNMPPrivacyPassphrase, "-OsQU", "-t", "3",
	}, args...)...)
	var messages strings.Builder
	c.Stderr = &messages
	out, err := c.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", program, err, &messages)
	}
	return string(out), err
}

// Alarms walks the alarm table at ADDRESS[:PORT] with snmpwalk. It returns the alarms that are neither hidden nor
// shelved, each as "ID SUBJECT", sorted. It returns an error if the host's view is old.
func (s *SNMP) Alarms(ctx context.Context, address string) (alarms []string, err error) {
	table, err := s.Run(ctx, "snmpwalk", address, "bumplessAlarmTable")
	if err != nil {
		return nil, err
	}
	if out, err := s.Run(ctx, "snmpget", address, "bumplessSiteCurrent.0"); !strings.HasSuffix(out, "= yes\n") {
		return nil, errors.Join(fmt.Errorf("%s has no current view: %s", address, out), err)
	}
	values := parseBindings(table, "\n")
	for name, id := range values {
		index, is := strings.CutPrefix(name, "bumplessAlarmId.")
		if state := values["bumplessAlarmState."+index]; is && (state == "new" || state == "acknowledged") {
			alarms = append(alarms, id+" "+values["bumplessAlarmSubject."+index])
		}
	}
	slices.Sort(alarms)
	return alarms, nil
}

func parseBindings(text, separator string) map[string]string {
	values := map[string]string{}
	for binding := range strings.SplitSeq(text, separator) {
		if name, value, is := strings.Cut(binding, " = "); is {
			values[name] = value
		}
	}
	return values
}

// ListenForTraps starts snmptrapd at ADDRESS:PORT, for the given hosts of a site. It runs until Close.
func (s *SNMP) ListenForTraps(address, site string, hosts ...string) error {
	if _, _, err := net.SplitHostPort(address); err != nil {
		return err
	}
	settings := "authUser log " + SNMPUser + " priv\nformat2 trap\\t%v\\n\n"
	for _, host := range hosts {
		settings += fmt.Sprintf("createUser -e 0x%x %s SHA-256 %s AES %s\n", snmp.EngineID(site, host), SNMPUser,
			SNMPAuthenticationPassphrase, SNMPPrivacyPassphrase)
	}
	file := filepath.Join(s.dir, "traps.conf")
	if err := errors.Join(os.WriteFile(file, []byte(settings), 0o600), os.WriteFile(s.trapLog(), nil, 0o600)); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	c := s.command(ctx, "snmptrapd", "-f", "-n", "-C", "-c", file, "-X", "-OsQU", "-Lf", s.trapLog(), "udp:"+address)
	if err := c.Start(); err != nil {
		cancel()
		return err
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = c.Wait() // its log has the reason
	}()
	s.trapAddress, s.stopTraps = address, func() { cancel(); <-ended }
	for deadline := time.After(time.Minute); ; {
		log, err := os.ReadFile(s.trapLog())
		if strings.Contains(string(log), "NET-SNMP version") { // it has opened its port
			return nil
		}
		select {
		case <-time.After(20 * time.Millisecond):
			continue
		case <-ended:
		case <-deadline:
		}
		s.Close()
		return errors.Join(fmt.Errorf("snmptrapd has not started: %s", log), err)
	}
}

func (s *SNMP) trapLog() string { return filepath.Join(s.dir, "traps.log") }

// Traps returns the traps since ListenForTraps. Each maps the names of its objects, without their indexes, to their
// values. The object snmpTrapOID has the name of the notification.
func (s *SNMP) Traps() (traps []map[string]string, err error) {
	log, err := os.ReadFile(s.trapLog())
	for line := range strings.Lines(string(log)) {
		if line, complete := strings.CutSuffix(line, "\n"); complete && strings.HasPrefix(line, "trap\t") {
			trap := map[string]string{}
			for name, value := range parseBindings(line, "\t") {
				name, _, _ = strings.Cut(name, ".")
				trap[name] = value
			}
			traps = append(traps, trap)
		}
	}
	return traps, err
}

// AlarmChanges returns the alarms that a host has raised and cleared by traps, each as "STATE ID SUBJECT".
func (s *SNMP) AlarmChanges(host string) (changes []string, err error) {
	traps, err := s.Traps()
	for _, t := range traps {
		state := map[string]string{"bumplessAlarmRaised": "raised", "bumplessAlarmCleared": "cleared"}[t["snmpTrapOID"]]
		if state != "" && t["bumplessSiteHost"] == host {
			changes = append(changes, state+" "+t["bumplessAlarmId"]+" "+t["bumplessAlarmSubject"])
		}
	}
	return changes, err
}

// Close stops snmptrapd.
func (s *SNMP) Close() {
	if s.stopTraps != nil {
		s.stopTraps()
	}
}
