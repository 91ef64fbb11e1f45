package firmware

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"bumpless/appliance/host/child"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// The emulator starts twice. The second time, root has restored its state.
func TestTPMEmulatorIsNotRoot(t *testing.T) {
	dir := t.TempDir()
	must(t, os.Chmod(dir, 0o700))
	for _, name := range []string{"1", "2"} {
		socket := filepath.Join(dir, name)
		must(t, StartTPM("g", dir, socket, false))
		defer EndTPM(socket)
		c, err := net.Dial("unix", socket)
		must(t, err)
		_, err = c.Write([]byte{0, 0, 0, 2, 0, 0, 0, 0}) // CMD_INIT, which reads and writes the state
		must(t, err)
		result := make([]byte, 4)
		_, err = io.ReadFull(c, result)
		c.Close()
		if err != nil || string(result) != "\x00\x00\x00\x00" || !TPMRuns(dir) {
			t.Fatalf("CMD_INIT = %x, %v; the emulator holds its lock: %v", result, err, TPMRuns(dir))
		}
		info, err := os.Stat(filepath.Join(dir, TPMFile))
		must(t, err)
		owner := int(info.Sys().(*syscall.Stat_t).Uid)
		if child.CanChangeUser() && owner != child.User(child.TPM, "g") {
			t.Errorf("user %d has written the TPM's state; want the emulator's own user", owner)
		}
		EndTPM(socket)
		for end := time.Now().Add(30 * time.Second); TPMRuns(dir); time.Sleep(10 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatal("the emulator does not exit")
			}
		}
		state, err := SyncState(dir)
		must(t, err)
		must(t, state.Write(dir))
	}
}

// A compromised emulator owns its folder, and can put anything there.
func TestTPMFolderLeadsToNoFileOfTheHost(t *testing.T) {
	for name, plant := range map[string]func(target, path string) error{
		"symbolic link": os.Symlink,
		"hard link":     os.Link,
		"FIFO":          func(_, path string) error { return syscall.Mkfifo(path, 0o600) },
	} {
		dir := t.TempDir()
		secret := filepath.Join(dir, "secret")
		must(t, os.WriteFile(secret, []byte("key"), 0o600))
		must(t, os.Mkdir(filepath.Join(dir, tpmState), 0o700))
		for _, file := range []string{TPMFile, TPMFile + ".new", tpmState + "/" + tpmLock} {
			must(t, plant(secret, filepath.Join(dir, file)))
		}
		if state, err := SyncState(dir); err == nil || TPMRuns(dir) {
			t.Errorf("%s: SyncState() = %q; want an error", name, state)
		}
		if _, err := openTPMState(filepath.Join(dir, tpmState), -1); err == nil {
			t.Errorf("%s: the file would be given to the emulator's user", name)
		}
		must(t, State{TPMFile: []byte("state")}.Write(dir))
		if content, err := os.ReadFile(secret); string(content) != "key" {
			t.Errorf("%s: the host's file now has %q, %v", name, content, err)
		}
	}
}
