package storage

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/appliance/testbed/protection"
	"bumpless/appliance/vm/firmware"
)

// storageKey returns part of the storage key that a TPM derives from the given state. If this key changes,
// the guest can no longer decrypt data that it has sealed with the TPM.
func (l *diskLab) storageKey(state []byte) string {
	l.t.Helper()
	dir, err := os.MkdirTemp("", "tpm")
	must(l.t, err)
	defer os.RemoveAll(dir)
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
	command, _ := hex.DecodeString(strings.ReplaceAll("8002 00000000 00000131 40000001 00000009 40000009 0000 00 0000 "+
		"0004 0000 0000 001a 0023 000b 00030072 0000 0006 0080 0043 0010 0003 0010 0000 0000 0000 00000000", " ", ""))
	binary.BigEndian.PutUint32(command[2:], uint32(len(command)))
	_, err = conn.Write(command)
	must(l.t, err)
	answer := make([]byte, 4096)
	n, err := conn.Read(answer)
	if err != nil || n < 100 {
		l.t.Fatalf("the TPM answers %x, %v", answer[:n], err)
	}
	return hex.EncodeToString(answer[50:58]) // part of the public point
}

// firmwareFile waits until the guest "vm" has the named firmware file on a host, and returns its content.
func (l *diskLab) firmwareFile(host, name string) (content []byte) {
	l.t.Helper()
	path := filepath.Join(l.Options().Dir, host, "state/guests/vm", name)
	e2e.WaitFor(l.t, path, func() bool {
		content, _ = os.ReadFile(path)
		return len(content) > 0
	})
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		l.t.Errorf("Stat(%s) = %v, %v; want mode 0600", path, info, err)
	}
	return content
}

// restartWith stops the guest "vm", and starts it with its definition changed by edit.
func (l *diskLab) restartWith(edit *strings.Replacer) {
	l.t.Helper()
	l.do(hostA, "guest", "stop", "vm", "--now")
	l.await(hostA, "vm", "is off", labOff)
	l.do(hostA, "guest", "edit", "vm", l.file(edit.Replace(l.do(hostA, "guest", "export", "vm"))))
	l.do(hostA, "guest", "start", "vm")
}

// The guest's BIOS starts the real TPM emulator, which then creates its keys. The guest must keep them in a move, and
// when its server returns with the same system disk or a new one.
func TestE2EGuestKeepsItsTPMWhenItsServerComesBack(t *testing.T) {
	l := newDiskLab(t, nil)
	disk := filepath.Join(l.Options().Dir, "shared.img")
	l.image(hostA, disk, 1, 0, 0)
	l.do(hostA, "guest", "add", l.file(labGuest("vm", "{path: "+disk+", kind: shared}", "tpm: true",
		"failover: fenced", "preferred_host: host-b")))
	l.await(hostB, "vm", "runs", labRuns)
	key := l.storageKey(l.firmwareFile(hostB, firmware.TPMFile))
	keeps := func(host, when string) {
		t.Helper()
		l.await(host, "vm", "runs "+when, labRuns)
		if got := l.storageKey(l.firmwareFile(host, firmware.TPMFile)); got != key {
			t.Fatalf("%s, the guest has the storage key %s; want %s", when, got, key)
		}
	}
	l.do(hostA, "guest", "move", "vm", hostA)
	keeps(hostA, "after a move")
	for _, disk := range []string{"the same disk", "a new disk"} {
		must(t, l.Bed.PowerCut(hostA))
		if disk == "a new disk" {
			must(t, os.RemoveAll(filepath.Join(l.Options().Dir, hostA, "state")))
		}
		l.powerOn(hostA)
		keeps(hostA, "with "+disk)
	}
	l.restartWith(strings.NewReplacer())
	keeps(hostB, "on the other server")
}

// withBootEntry returns new UEFI variables whose only boot entry starts the file path with the given options.
func withBootEntry(t *testing.T, path, options string) []byte {
	_, template, err := firmware.Find(firmware.UEFI)
	must(t, err)
	store, err := os.ReadFile(template)
	must(t, err)
	pack := func(fields ...any) (b []byte) {
		for _, f := range fields {
			if text, is := f.(string); is {
				f = utf16.Encode([]rune(text + "\x00"))
			}
			b, err = binary.Append(b, binary.LittleEndian, f)
			must(t, err)
		}
		return b
	}
	// A device path and a load option, as in UEFI 2.10, 10.3.5.4 and 3.1.3.
	device := pack([]byte{4, 4}, uint16(4+len(pack(path))), path, []byte{0x7f, 0xff, 4, 0})
	entry := pack(uint32(1), uint16(len(device)), "vendor", device, options)
	global, _ := hex.DecodeString("61dfe48bca93d211aa0d00e098032b8c")
	free := 100 // after the headers of the volume and the store
	for name, value := range map[string][]byte{"Boot0042": entry, "BootOrder": pack(uint16(0x42))} {
		free += copy(store[free:], pack(uint16(0x55aa), uint16(0x3f), uint32(7), make([]byte, 28),
			uint32(len(pack(name))), uint32(len(value)), global, name, value))
		free = (free + 3) &^ 3
	}
	return store
}

const importedDomain = `<domain type='kvm'>
  <name>vm</name>
  <memory unit='MiB'>256</memory>
  <os firmware='efi'><type arch='x86_64' machine='q35'>hvm</type><nvram>/var/lib/libvirt/vm_VARS.fd</nvram></os>
  <devices>
    <disk type='file' device='disk'><driver name='qemu' type='raw'/><source file='%s'/>
      <target dev='vda' bus='virtio'/></disk>
    <interface type='bridge'><mac address='52:54:00:00:03:01'/><source bridge='%s'/><model type='virtio'/></interface>
    <tpm model='tpm-crb'><backend type='emulator' version='2.0'/></tpm>
  </devices>
</domain>`

// Only the imported boot entry names the guest's kernel, so the guest boots only if it has its UEFI variables. The
// kernel has no signature that OVMF's keys accept.
func TestE2ELongBootedGuestUsesImportedFirmwareState(t *testing.T) {
	l := newDiskLab(t, nil)
	in := func(name string) string { return filepath.Join(l.Options().Dir, name) }
	l.image(hostA, in("boot.img"), 64, 0, 0)
	l.tool("/usr/sbin/mkfs.vfat", in("boot.img"))
	l.tool("mcopy", "-i", in("boot.img"), guestFile(t, "guest-vmlinuz"), "::vendor.efi")
	l.tool("mcopy", "-i", in("boot.img"), guestFile(t, "guest-initrd"), "::initrd")
	s := protection.Defaults()
	s.Dirty = nil
	variables := withBootEntry(t, `\vendor.efi`, `initrd=\initrd `+BootLine+" "+s.CommandLine())
	must(t, os.WriteFile(in("vm_VARS.fd"), variables, 0o600))

	// swtpm creates its keys at its first start.
	must(t, os.Mkdir(in("tpm"), 0o700))
	l.tool("swtpm", "socket", "--tpm2", "--tpmstate", "dir="+in("tpm"), "--ctrl", "type=unixio,path="+in("s"),
		"--flags", "not-need-init,startup-clear", "--daemon", "--terminate")
	firmware.EndTPM(in("s"))
	tpm, err := os.ReadFile(in(firmware.TPMFile))
	must(t, err)
	must(t, os.WriteFile(in("vm.permall"), tpm, 0o600))
	must(t, os.WriteFile(in("vm.xml"), fmt.Appendf(nil, importedDomain, in("boot.img"), BusBridge), 0o600))

	l.do(hostA, "guest", "add", in("vm.xml"), "--disks", "shared", "--budget-ms", "4000", "--preferred-host", hostA)
	if _, err = l.Observer.Wait(s.GocbRef, 5*time.Minute, func(Sighting) bool { return true }); err != nil {
		l.do(hostA, "guest", "console", "vm", "--no-follow")
		t.Fatal(err)
	}
	before := l.firmwareFile(hostA, firmware.VariablesFile)
	l.do(hostA, "guest", "move", "vm", hostB)
	l.await(hostB, "vm", "runs", labRuns)
	if !bytes.Equal(l.firmwareFile(hostB, firmware.VariablesFile), before) {
		t.Error("the move has changed the UEFI variables")
	}
	if got, want := l.storageKey(l.firmwareFile(hostB, firmware.TPMFile)), l.storageKey(tpm); got != want {
		t.Errorf("the guest has the storage key %s; want the imported %s", got, want)
	}

	l.restartWith(strings.NewReplacer("firmware: uefi\n", "", "tpm: true", "tpm: true\nfirmware: uefi-secure"))
	l.await(hostA, "vm", "runs", labRuns)
	var screen string
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	_ = api.WatchConsole.Call(ctx, l.Client(hostA), api.ConsoleRequest{Guest: "vm"}, func(line api.ConsoleLine) {
		if screen += string(line.Text); refusesKernel.MatchString(screen) {
			cancel()
		}
	})
	if !refusesKernel.MatchString(screen) {
		t.Errorf("with Secure Boot, the console shows %q; want the boot entry to be denied", screen)
	}
}

// refusesKernel matches OVMF's output with Secure Boot: it skips the entry, and then rejects its own unsigned shell.
var refusesKernel = regexp.MustCompile(`(?s)failed to load Boot0042 "vendor".*Security Violation`)

func TestE2EGuestThatNeedsAMissingProgramIsRefused(t *testing.T) {
	tools := t.TempDir()
	for _, name := range []string{"qemu-system-x86_64", "qemu-img", "ip", "tc", "sh", "true", "go"} {
		path, err := exec.LookPath(name)
		must(t, err)
		must(t, os.Symlink(path, filepath.Join(tools, name)))
	}
	t.Setenv("PATH", tools)
	l := newDiskLab(t, nil)
	l.image(hostA, labDisk, 16, 0, 0)
	output, err := l.try(hostA, "guest", "add", l.file(labGuest("vm", labLocal(16, true), "tpm: true")))
	if err == nil || !strings.Contains(output, "qemu-nbd is missing") || !strings.Contains(output, "swtpm is missing") {
		t.Errorf("guest add = %s, %v; want a refusal that names qemu-nbd and swtpm", output, err)
	}
}
