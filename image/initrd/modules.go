package main

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// modulesList is the file that names the modules, one path per line (build.ModulesList).
const modulesList = "/lib/modules.list"

// loadModules loads the modules of the initramfs in sequence. The boot continues if a module fails or finds no
// hardware.
func loadModules() {
	list, err := os.ReadFile(modulesList)
	if err != nil {
		fmt.Println("bumpless: cannot read the list of drivers:", err)
		return
	}
	for _, path := range strings.Fields(string(list)) {
		if err := loadModule(path); err != nil && !errors.Is(err, unix.EEXIST) && !errors.Is(err, unix.ENODEV) {
			fmt.Printf("bumpless: driver %s: %v\n", path, err)
		}
		_ = os.Remove(path) // free the memory that the file uses
	}
}

func loadModule(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.FinitModule(int(f.Fd()), "", 0)
}
