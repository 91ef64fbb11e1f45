//go:build knownbugs

// These tests use real QEMU, a booted guest and swtpm.

package storage

import (
	"encoding/binary"
	"encoding/hex"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

// storageKey returns part of the storage key that the guest's virtual TPM derives from its state on the given host. If
// this key changes, the guest can no longer decrypt data that it has sealed with the TPM.
func (l *diskLab) storageKey(host string) string {
	l.t.Helper()
	dir, err := os.MkdirTemp("", "tpm")
	must(l.t, err)
	defer os.RemoveAll(dir)
	state, err := os.ReadFile(filepath.Join(l.Options().Dir, host, "state/guests/vm/tpm/tpm2-00.permall"))
	must(l.t, err)
	must(l.t, os.WriteFile(filepath.Join(dir, "tpm2-00.permall"), state, 0o600))
	c := exec.Command("swtpm", "socket", "--tpm2", "--tpmstate", "dir="+dir, "--server", "type=unixio,path="+dir+"/s",
		"--flags", "not-need-init,startup-clear")
	must(l.t, c.Start())
	defer func() { _ = c.Process.Kill(); _ = c.Wait() }()
	conn, err := net.Dial("unix", dir+"/s")
	for end := time.Now().Add(10 * time.Second); err != nil &&
		time.Now().Before(end); conn, err = net.Dial("unix", dir+"/s") {
		time.Sleep(20 * time.Millisecond)
	}
	must(l.t, err)
	defer conn.Close()
	// TPM2_CreatePrimary of an ECC storage key in the owner's hierarchy.
	command, _ := hex.DecodeString(
		strings.ReplaceAll(
			"8002 00000000 00000131 40000001 00000009 40000009 0000 00 0000 0004 0000 0000 001a 0023 000b 00030072 0000 0006 0080 0043 0010 0003 0010 0000 0000 0000 00000000", " ", ""))
	binary.BigEndian.PutUint32(command[2:], uint32(len(command)))
	_, err = conn.Write(command)
	must(l.t, err)
	answer := make([]byte, 4096)
	n, err := conn.Read(answer)
	if err != nil || n < 100 {
		l.t.Fatalf("the TPM answers %x, %v", answer[:n], err)
	}
	key := hex.EncodeToString(answer[50:58]) // part of the public point
	l.logf("%s: storage key %s", host, key)
	return key
}

// The guest's server loses power and returns, with the same system disk or a new one. The guest must keep its TPM
// state there, and later on the other server. The case with the same disk already passes.
func TestE2EABootedGuestKeepsItsTPMWhenItsServerComesBack(t *testing.T) {
	for _, disk := range []string{"SameDisk", "NewDisk"} {
		t.Run(disk, func(t *testing.T) {
			l := newDiskLab(t, nil)
			ref := l.addWriter(1, "tpm: true\nfailover: fenced")
			keyOn := func(host string) string {
				from := time.Now()
				_, err := l.Observer.Wait(ref, 90*time.Second, func(s Sighting) bool {
					return s.At.After(from) && s.Source == host
				})
				must(t, err)
				return l.storageKey(host)
			}
			key := keyOn(hostA)
			time.Sleep(12 * time.Second) // until the TPM state is in the Raft log
			must(t, l.Bed.PowerCut(hostA))
			if disk == "NewDisk" {
				must(t, os.RemoveAll(filepath.Join(l.Options().Dir, hostA, "state")))
			}
			time.Sleep(8 * time.Second)
			l.powerOn(hostA)
			if keyOn(hostA) != key {
				t.Error("the guest was started with a different TPM, so it cannot unseal its data")
			}
			_, err := l.Wait(time.Minute, "three hosts to vote", func(s api.Status) bool {
				return e2e.Votes(s) == 3 && s.Leader != ""
			})
			must(t, err)
			time.Sleep(12 * time.Second)
			l.do(hostA, "status")
			l.do(hostA, "stop", "vm", "--now")
			l.await(hostA, "vm", "is off", labOff)
			l.do(hostA, "guest", "edit", "vm",
				l.file(strings.ReplaceAll(l.do(hostA, "guest", "export", "vm"), hostA, hostB)))
			l.do(hostA, "start", "vm")
			if keyOn(hostB) != key {
				t.Error("the Raft log also has a different TPM state, so the original state is lost")
			}
		})
	}
}
