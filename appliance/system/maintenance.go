package system

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/host/atomicfile"
	"bumpless/image/data"
	"bumpless/image/efivars"
	"bumpless/image/slot"
)

// whenIdle returns a console command that calls do only if no guest is running. Use it for actions that would kill
// guests.
func (m *machine) whenIdle(do func() error) func(io.Writer, []string) error {
	return func(io.Writer, []string) error {
		if err := checkIdle("/proc"); err != nil {
			return err
		}
		return do()
	}
}

// factoryReset reboots the host and recreates the data partition during that boot. It keeps the installed versions.
func (m *machine) factoryReset(_ io.Writer, args []string) error {
	if len(args) != 1 || args[0] != "yes" {
		return errors.New("this erases the configuration, the keys and all data of this host; to confirm, " +
			"run `factory-reset yes`")
	}
	if err := checkIdle("/proc"); err != nil {
		return err
	}
	if m.problem != nil {
		return m.wipeBroken()
	}
	if err := atomicfile.Write(filepath.Join(dataDir, data.ResetFile), nil, 0o600); err != nil {
		return err
	}
	return m.restart(slot.Requested)
}

// wipeBroken erases a data partition that cannot be mounted and reboots. The next boot formats the partition.
func (m *machine) wipeBroken() error {
	p, err := dataPartition(nil)
	if err != nil {
		return err
	}
	if err := data.Wipe(p.Device); err != nil {
		return err
	}
	return m.restart(slot.Requested)
}

// unlock opens the data partition with the recovery key, for a host whose TPM cannot unlock it.
func (m *machine) unlock(out io.Writer, args []string) error {
	if len(args) == 0 {
		return errors.New("usage: `unlock KEY`, where KEY is the recovery key that was shown when this host was set up")
	}
	if m.problem == nil {
		return errors.New("the data partition is already unlocked")
	}
	p, err := dataPartition(func(note error) { fmt.Fprintln(out, note) })
	if err == nil {
		err = p.Unlock(strings.Join(args, ""))
	}
	if err != nil {
		return err
	}
	fmt.Fprintln(out, "the data partition is unlocked; this host resumes normal operation")
	// Exit, so that PID 1 restarts the machine process with the data partition mounted.
	time.AfterFunc(responseDelay, func() { os.Exit(0) })
	return nil
}

func allowChange() error {
	p, err := dataPartition(nil)
	if err == nil {
		err = p.AllowChange()
	}
	return err
}

// expectChange lets the TPM unlock the data partition after a firmware update, which may change the Secure Boot keys.
func expectChange(out io.Writer, _ []string) error {
	if err := allowChange(); err != nil {
		return err
	}
	_, err := fmt.Fprintln(out, "the next boot will unlock the data partition regardless of the Secure Boot state; "+
		"update the firmware now")
	return err
}

func showRecoveryKey(out io.Writer, _ []string) error {
	p, err := dataPartition(nil)
	if err != nil {
		return err
	}
	key, err := p.RecoveryKey()
	if err != nil {
		return err
	}
	if key == "" {
		return errors.New("the data partition is " + p.Protection())
	}
	_, err = fmt.Fprintf(out, "recovery key: %s\nKeep it in a safe. "+
		"You need it for `unlock` if the main board or its TPM is replaced.\n", key)
	return err
}

// recoveryShown is a marker file that exists once the console has shown the recovery key.
const recoveryShown = dataDir + "/recovery.shown"

// showRecoveryKeyOnce prints the recovery key unless it has been shown before. It is the last step of the setup.
func showRecoveryKeyOnce(out io.Writer) error {
	if _, err := os.Stat(recoveryShown); err == nil {
		return nil
	}
	p, err := dataPartition(nil)
	if err != nil {
		return err
	}
	if key, err := p.RecoveryKey(); err != nil || key == "" {
		return err
	}
	return errors.Join(showRecoveryKey(out, nil), atomicfile.Write(recoveryShown, nil, 0o600))
}

// secureBootKeys is the folder with the Secure Boot certificates for the keys that signed this release.
const secureBootKeys = "/usr/share/bumpless/secure-boot"

func enrollKeys(out io.Writer, _ []string) error {
	if efivars.SecureBoot(efivars.Dir) {
		return errors.New("the firmware already has Secure Boot enabled")
	}
	if err := allowChange(); err != nil { // otherwise the TPM would not unlock the data partition after the keys change
		return err
	}
	if err := efivars.Enroll(efivars.Dir, secureBootKeys); err != nil {
		return err
	}
	_, err := fmt.Fprintln(out, "the keys are written; Secure Boot is on from the next start")
	return err
}

// downgradeWord is the argument with which `install` accepts an older version.
const downgradeWord = "downgrade"

// installFile installs a bundle from the guests' disk and reboots into it.
func (m *machine) installFile(out io.Writer, args []string) error {
	usage := errors.New("usage: `install FILE`; add `retry` for a version that failed its trial before, " +
		"and `downgrade` for an older version")
	if len(args) == 0 {
		return usage
	}
	var r api.InstallRequest
	for _, word := range args[1:] {
		switch word {
		case "retry":
			r.Retry = true
		case downgradeWord:
			r.Downgrade = true
		default:
			return usage
		}
	}
	if err := checkIdle("/proc"); err != nil {
		return err
	}
	f, err := os.Open(filepath.Join(guestsDir, filepath.Clean("/"+args[0])))
	if err != nil {
		return err
	}
	defer f.Close()
	fmt.Fprintln(out, "verifying and writing the new version; the running version is not modified")
	version, err := install(f, r)
	if err != nil {
		return err
	}
	if err := checkIdle("/proc"); err != nil { // a guest may have started during the installation
		return fmt.Errorf("version %s is installed, and starts with the next restart: %w", version, err)
	}
	fmt.Fprintf(out, "version %s is installed, and starts now\n", version)
	return m.restartIdle()
}

// logLines is the default number of lines that the `log` command prints.
const logLines = 20

func (m *machine) printLog(out io.Writer, args []string) error {
	n := logLines
	if len(args) > 0 {
		if _, err := fmt.Sscan(args[0], &n); err != nil || n < 1 {
			return fmt.Errorf("%q is not a valid number of lines", args[0])
		}
	}
	text, err := m.logs.tail(n)
	if err != nil {
		return err
	}
	_, err = fmt.Fprint(out, text)
	return err
}
