package holder

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// killPrefix begins the name of an empty file in run_dir that records a kill. The epoch and the guest follow. A file
// also reaches a daemon that starts after the holder has exited.
const killPrefix = "watchdog.killed."

func recordKill(runDir, guest string, epoch uint64) error {
	return os.WriteFile(filepath.Join(runDir, fmt.Sprint(killPrefix, epoch, ".", guest)), nil, 0o600)
}

// TakeKills returns the value for agent.GuestsObserved.Killed, and deletes the files of these kills. The result is
// valid even together with an error.
func TakeKills(runDir string) (map[string]uint64, error) {
	files, err := os.ReadDir(runDir)
	killed := map[string]uint64{}
	for _, f := range files {
		rest, ok := strings.CutPrefix(f.Name(), killPrefix)
		number, guest, _ := strings.Cut(rest, ".")
		if epoch, invalid := strconv.ParseUint(number, 10, 64); ok && invalid == nil {
			killed[guest] = max(killed[guest], epoch)
			err = errors.Join(err, os.Remove(filepath.Join(runDir, f.Name())))
		}
	}
	return killed, err
}
