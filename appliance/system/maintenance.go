package system

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"bumpless/appliance/host/atomicfile"
	"bumpless/image/data"
	"bumpless/image/efivars"
	"bumpless/image/slot"
)

// whenIdle does something that ends every guest of this host, where there is none.
func (m *machine) whenIdle(do func() error) func(io.Writer, []string) error {
	return func(io.Writer, []string) error {
		if err := idle("/proc"); err != nil {
			return err
		}
		return do()
	}
}

// factoryReset leaves the versions alone; the data partition is made anew at the next
// start.
func (m *machine) factoryReset(_ io.Writer, args []string) error {
	if len(args) != 1 || args[0] != "yes" {
		return errors.New("this forgets the site, the keys and all data of this host: say `factory-reset yes`")
	}
	if err := idle("/proc"); err != nil {
		return err
	}
	if m.problem != nil {
		return m.wipeBroken()
	}
	if err := atomicfile.Write(filepath.Join(dataDir, data.ResetMark), nil, 0o600); err != nil {
		return err
	}
	return m.restart(slot.Requested)
}

// wipeBroken clears a data partition that cannot be mounted, so that the
// next start takes it for a new one.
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

// unlock the data partition of a host whose TPM does not open it.
func (m *machine) unlock(out io.Writer, args []string) error {
	if len(args) == 0 {
		return errors.New("say `unlock KEY`, with the recovery key that was shown when this host was set up")
	}
	if m.problem == nil {
		return errors.New("the data partition is open")
	}
	p, err := dataPartition(func(note error) { fmt.Fprintln(out, note) })
	if err == nil {
		err = p.Unlock(strings.Join(args, ""))
	}
	if err != nil {
		return err
	}
	fmt.Fprintln(out, "the data partition is open; this host goes on as before")
	// Process 1 starts this one again, which finds the data.
	time.AfterFunc(answerWait, func() { os.Exit(0) })
	return nil
}

func allowChange() error {
	p, err := dataPartition(nil)
	if err == nil {
		err = p.AllowChange()
	}
	return err
}

// expectChange is for updates of the firmware, of which some change the keys of Secure Boot.
func expectChange(out io.Writer, _ []string) error {
	if err := allowChange(); err != nil {
		return err
	}
	_, err := fmt.Fprintln(out, "the next start opens the data partition whatever the firmware says of Secure Boot: update it now")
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
	_, err = fmt.Fprintf(out, "recovery key: %s\nKeep it in a safe. `unlock` wants it when the main board or its TPM was replaced.\n", key)
	return err
}

// recoveryShown is there once a person has seen the recovery key.
const recoveryShown = dataDir + "/recovery.shown"

// showRecoveryKeyOnce is the installation's last step.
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

// secureBootKeys lie in the release that they signed.
const secureBootKeys = "/usr/share/bumpless/secure-boot"

func enrollKeys(out io.Writer, _ []string) error {
	if efivars.SecureBoot(efivars.Dir) {
		return errors.New("the firmware has Secure Boot on already")
	}
	if err := allowChange(); err != nil { // the TPM would not know the next start again
		return err
	}
	if err := efivars.Enroll(efivars.Dir, secureBootKeys); err != nil {
		return err
	}
	_, err := fmt.Fprintln(out, "the keys are written; Secure Boot is on from the next start")
	return err
}

// installFile installs a bundle that lies on the guests' disk.
func (m *machine) installFile(out io.Writer, args []string) error {
	if len(args) == 0 || len(args) > 2 || len(args) == 2 && args[1] != "retry" {
		return errors.New("say `install FILE`, or `install FILE retry` for a version that was given up")
	}
	if err := idle("/proc"); err != nil {
		return err
	}
	f, err := os.Open(filepath.Join(guestsDir, filepath.Clean("/"+args[0])))
	if err != nil {
		return err
	}
	defer f.Close()
	fmt.Fprintln(out, "verify and write; the running version is not touched")
	version, err := install(f, len(args) == 2)
	if err != nil {
		return err
	}
	if err := idle("/proc"); err != nil { // one has come meanwhile
		return fmt.Errorf("version %s is installed, and starts with the next restart: %w", version, err)
	}
	fmt.Fprintf(out, "version %s is installed, and starts now\n", version)
	return m.restartIdle()
}

// logLines that `log` prints where no number is said.
const logLines = 20

func (m *machine) printLog(out io.Writer, args []string) error {
	n := logLines
	if len(args) > 0 {
		if _, err := fmt.Sscan(args[0], &n); err != nil || n < 1 {
			return fmt.Errorf("%q is no number of lines", args[0])
		}
	}
	text, err := m.logs.tail(n)
	if err != nil {
		return err
	}
	_, err = fmt.Fprint(out, text)
	return err
}
