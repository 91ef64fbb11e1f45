// Package tpmtest emulates machines' TPMs for tests, with swtpm.
package tpmtest

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-tpm/tpm2"
	"github.com/google/go-tpm/tpm2/transport"

	"bumpless/image/tpm"
)

// Chip is an emulated TPM. It keeps its keys across simulated reboots.
type Chip struct {
	t   *testing.T
	dir string
	run *exec.Cmd
}

// New returns an emulated TPM in the state after a boot.
func New(t *testing.T) *Chip {
	t.Helper()
	dir, err := os.MkdirTemp("", "tpm") // keep it short, because the length of a socket path is limited
	if err != nil {
		t.Fatal(err)
	}
	c := &Chip{t: t, dir: dir}
	t.Cleanup(func() {
		c.stop()
		os.RemoveAll(dir)
	})
	c.Restart()
	return c
}

// Restart simulates a reboot in which the firmware measures nothing. It resets the PCRs.
func (c *Chip) Restart() {
	c.t.Helper()
	c.stop()
	c.run = exec.Command("swtpm", "socket", "--tpm2", "--tpmstate", "dir="+c.dir, "--server",
		"type=unixio,path="+c.socket(), "--flags", "not-need-init,startup-clear")
	c.run.Stderr = os.Stderr
	if err := c.run.Start(); err != nil {
		c.t.Fatalf("start an emulated TPM (package swtpm; `make deps` installs it): %v", err)
	}
}

func (c *Chip) stop() {
	if c.run != nil {
		_ = c.run.Process.Kill()
		_ = c.run.Wait() // killed
	}
}

func (c *Chip) socket() string { return filepath.Join(c.dir, "socket") }

func (c *Chip) dial() net.Conn {
	c.t.Helper()
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		conn, err := net.Dial("unix", c.socket())
		if err == nil {
			return conn
		}
		if time.Now().After(end) {
			c.t.Fatal(err)
		}
	}
}

// Open connects to the TPM. Only one connection can be open at a time, and it ends with the test.
func (c *Chip) Open() *tpm.TPM {
	c.t.Helper()
	chip, err := tpm.New(c.dial())
	if err != nil {
		c.t.Fatal(err)
	}
	return chip
}

// Raw calls do with a raw connection, for commands that package tpm does not offer. No other connection may be open.
func (c *Chip) Raw(do func(transport.TPM) error) {
	c.t.Helper()
	conn := c.dial()
	defer conn.Close()
	if err := do(transport.FromReadWriter(conn)); err != nil {
		c.t.Fatal(err)
	}
}

// Measure extends PCR 7, which simulates a changed Secure Boot state.
func (c *Chip) Measure() {
	c.t.Helper()
	c.Raw(func(t transport.TPM) error {
		_, err := tpm2.PCRExtend{
			PCRHandle: tpm2.AuthHandle{Handle: 7, Auth: tpm2.PasswordAuth(nil)},
			Digests: tpm2.TPMLDigestValues{Digests: []tpm2.TPMTHA{{
				HashAlg: tpm2.TPMAlgSHA256,
				Digest:  make([]byte, 32),
			}}},
		}.Execute(t)
		return err
	})
}
