package system

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
	"bumpless/image/data"
	"bumpless/image/disk"
)

// mounts lists the virtual file systems that are mounted at each boot.
var mounts = []struct {
	dir, kind, options string
	flags              uintptr
}{
	{"/run", "tmpfs", "mode=755", unix.MS_NOSUID | unix.MS_NODEV},
	{"/tmp", "tmpfs", "mode=1777", unix.MS_NOSUID | unix.MS_NODEV},
	{"/dev/pts", "devpts", "gid=0,mode=600", unix.MS_NOSUID | unix.MS_NOEXEC},
	{"/dev/shm", "tmpfs", "mode=1777", unix.MS_NOSUID | unix.MS_NODEV},
	{"/sys/fs/cgroup", "cgroup2", "", unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC},
	{"/sys/firmware/efi/efivars", "efivarfs", "", unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC},
}

// mountAll mounts the virtual file systems. It skips those already mounted, because this process may have restarted.
func mountAll() {
	for _, m := range mounts {
		_ = os.MkdirAll(m.dir, 0o755) // only needed, and only possible, under /dev
		if mounted(m.dir) {
			continue
		}
		if err := unix.Mount(m.kind, m.dir, m.kind, m.flags, m.options); err != nil {
			fmt.Printf("bumpless: mount %s: %v\n", m.dir, err)
		}
	}
}

// mounted reports whether dir is a mount point.
func mounted(dir string) bool {
	var here, above unix.Stat_t
	return unix.Stat(dir, &here) == nil && unix.Stat(dir+"/..", &above) == nil && here.Dev != above.Dev
}

// mountData mounts the data partition. If that fails, it mounts a tmpfs instead and returns the error, so that an
// operator can repair the host at the console. It calls warn for problems that do not prevent the mount.
func mountData(warn func(error)) error {
	if mounted(dataDir) {
		return savedMountError()
	}
	_ = command("", "modprobe", "-q", "dm_crypt") // if the module is missing, Mount reports the problem
	p, err := dataPartition(warn)
	if err == nil {
		err = p.Mount()
	}
	if err != nil {
		err = errors.Join(err, unix.Mount("tmpfs", dataDir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "size=64m,mode=755"),
			os.WriteFile(problemFile, []byte(err.Error()), 0o600))
	}
	for _, dir := range []string{"etc/pki", "var/lib/bumpless", "log"} {
		err = errors.Join(err, os.MkdirAll(dataDir+"/"+dir, 0o700))
	}
	return err
}

// problemFile exists while a tmpfs replaces the data partition. It contains the mount error.
const problemFile = dataDir + "/problem"

// savedMountError returns the mount error that an earlier machine process saved in problemFile, or nil.
func savedMountError() error {
	b, err := os.ReadFile(problemFile)
	if err != nil {
		return nil // the normal case
	}
	return errors.New(string(b))
}

func dataPartition(warn func(error)) (data.Partition, error) {
	found := ownPartitions("/sys/class/block", disk.Data)
	if len(found) == 0 {
		return data.Partition{}, errors.New("the system's disk has no data partition")
	}
	return data.Partition{Device: found[0].Device(), Dir: dataDir, Warn: warn}, nil
}

// reportEncryption logs how the data partition is protected. If it is not encrypted, it also raises an alarm.
func (m *machine) reportEncryption() {
	p, err := dataPartition(nil)
	if err != nil {
		return // mountData has already reported this error
	}
	m.log.Info("data partition", "protection", p.Protection())
	if !p.Encrypted() {
		m.raise(api.AlarmUnencrypted, "this host's data partition is "+p.Protection())
	}
}

// guestsDir is the mount point of the disk labelled guestsLabel. That disk holds the guests' kernels and images, which
// are too large to send over the console.
const guestsDir, guestsLabel = "/guests", "bumpless-guests"

// mountGuests mounts the first disk or partition labelled guestsLabel, if there is one.
func mountGuests() error {
	if mounted(guestsDir) {
		return nil
	}
	entries, _ := os.ReadDir("/sys/class/block") // on an error, there are no disks to check
	for _, e := range entries {
		device := "/dev/" + e.Name()
		if data.Label(device) != guestsLabel {
			continue
		}
		flags := uintptr(unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC | unix.MS_NOATIME)
		err := unix.Mount(device, guestsDir, "ext4", flags, "")
		if errors.Is(err, unix.EROFS) || errors.Is(err, unix.EACCES) { // a write-protected stick
			err = unix.Mount(device, guestsDir, "ext4", flags|unix.MS_RDONLY, "")
		}
		if err != nil {
			return fmt.Errorf("mount the guests' disk %s: %w", device, err)
		}
		return nil
	}
	return nil
}

// withParent returns attributes that make the kernel kill a child process when this process dies. Otherwise a restarted
// machine process would start a second daemon.
func withParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
