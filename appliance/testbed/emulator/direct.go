package emulator

import (
	"bytes"
	"debug/pe"
	"fmt"
	"os"
	"strings"
)

// unpackKernel takes a unified kernel image apart into dir, for QEMU's own boot loader. It
// returns the command line that is in it. Where image is dir, its parts are there already.
func unpackKernel(image, dir string) (cmdline string, err error) {
	if image == dir {
		text, err := os.ReadFile(dir + "/cmdline")
		return strings.TrimSpace(string(text)), err
	}
	f, err := pe.Open(image)
	if err != nil {
		return "", fmt.Errorf("unpack the kernel image: %w", err)
	}
	defer f.Close()
	for section, name := range map[string]string{".linux": "vmlinuz", ".initrd": "initrd", ".cmdline": ""} {
		s := f.Section(section)
		if s == nil {
			return "", fmt.Errorf("unpack the kernel image: %s has no section %s", image, section)
		}
		data, err := s.Data()
		if err != nil {
			return "", fmt.Errorf("unpack the kernel image: %s: %w", section, err)
		}
		data = data[:min(len(data), int(s.VirtualSize))]
		if name == "" {
			cmdline = strings.TrimSpace(string(bytes.TrimRight(data, "\x00")))
			continue
		}
		if err := os.WriteFile(dir+"/"+name, data, 0o644); err != nil {
			return "", err
		}
	}
	return cmdline, nil
}
