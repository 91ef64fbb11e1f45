package system

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
	"bumpless/appliance/host/atomicfile"
	"bumpless/image/data"
	"bumpless/image/disk"
)

// mounts of file systems that are made anew at each start.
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

// mountAll mounts what is not there yet: this process may be started again.
func mountAll() {
	for _, m := range mounts {
		_ = os.MkdirAll(m.dir, 0o755) // in /dev only
		if mounted(m.dir) {
			continue
		}
		if err := unix.Mount(m.kind, m.dir, m.kind, m.flags, m.options); err != nil {
			fmt.Printf("bumpless: mount %s: %v\n", m.dir, err)
		}
	}
}

// mounted tells whether a folder is the top of a file system.
func mounted(dir string) bool {
	var here, above unix.Stat_t
	return unix.Stat(dir, &here) == nil && unix.Stat(dir+"/..", &above) == nil && here.Dev != above.Dev
}

// mountData mounts the data partition. Without one the appliance runs on memory, so that
// somebody can mend it. say is told what is wrong although it is mounted.
func mountData(say func(error)) error {
	if mounted(dataDir) {
		return memoryInstead()
	}
	_ = command("", "modprobe", "-q", "dm_crypt") // without it nothing is encrypted, and mount says why
	p, err := dataPartition(say)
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

// problemFile is there while memory takes the place of the data partition, and says why.
const problemFile = dataDir + "/problem"

// memoryInstead is the error of the start, for this process's successors.
func memoryInstead() error {
	b, err := os.ReadFile(problemFile)
	if err != nil {
		return nil // mostly
	}
	return errors.New(string(b))
}

func dataPartition(say func(error)) (data.Partition, error) {
	found := ownPartitions("/sys/class/block", disk.Data)
	if len(found) == 0 {
		return data.Partition{}, errors.New("the system's disk has no data partition")
	}
	return data.Partition{Device: found[0].Device(), Dir: dataDir, Say: say}, nil
}

// noteProtection of the data partition in the log, and for `status` where it has none.
func noteProtection(log *slog.Logger) {
	p, err := dataPartition(nil)
	if err != nil {
		return // mountData has said so
	}
	log.Info("data partition", "protection", p.Protection())
	note := ""
	if !p.Encrypted() {
		note = "this host's data partition is " + p.Protection() + "\n"
	}
	if err := atomicfile.Write(api.MachineNotes, []byte(note), 0o644); err != nil {
		log.Warn("`status` does not tell how the data partition is protected", "error", err)
	}
}

// guestsDir is where a disk with the label guestsLabel is mounted: the guests'
// kernels and images, which no console could take.
const guestsDir, guestsLabel = "/guests", "bumpless-guests"

// mountGuests mounts the first disk or partition with that label, if there is one.
func mountGuests() error {
	if mounted(guestsDir) {
		return nil
	}
	entries, _ := os.ReadDir("/sys/class/block") // none: no disk either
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

// withParent ends a process when this one dies, so that the next one does not find
// a second daemon.
func withParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
