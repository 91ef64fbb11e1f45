package emulator

import (
	"bytes"
	"debug/pe"
	"fmt"
	"os"
	"strings"
)

// unpackKernel extracts the kernel and initrd of a unified kernel image into dir, so that QEMU can boot them directly.
// It returns the image's kernel command line. If image equals dir, the parts have already been extracted.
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
