package pki

import (
	"errors"
	"os"
	"path/filepath"
)

// Pair creates a CA in dir and issues certificates for two relays with the given names or addresses. It returns the
// paths of the two certificates. On failure, such as a full disk, it removes the files that it created.
func Pair(dir string, addresses [2]string) (files []string, err error) {
	a, err := Init(dir, "relays")
	if err != nil {
		return nil, err
	}
	made := []string{filepath.Join(dir, "ca.crt")}
	for _, address := range addresses {
		if err := a.Relay(address); err != nil {
			for _, file := range made {
				err = errors.Join(err, os.Remove(file), os.Remove(file[:len(file)-len(".crt")]+".key"))
			}
			return nil, err
		}
		made = append(made, filepath.Join(dir, relayFile(address)+".crt"))
	}
	return made[1:], nil
}
