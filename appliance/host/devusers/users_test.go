package devusers

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestUsersFindsOpenDevice(t *testing.T) {
	f, err := os.Open("/dev/full")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	list := Users("/dev/full", "/dev/does-not-exist")
	if !slices.ContainsFunc(list, func(p Process) bool {
		return p.ID == os.Getpid() && strings.Contains(p.String(), filepath.Base(os.Args[0]))
	}) {
		t.Errorf("Users(/dev/full) = %v; want this process, %d, among them", list, os.Getpid())
	}
}

func TestWaitingGettyCountsAsUser(t *testing.T) {
	for line, want := range map[string]bool{
		"/sbin/agetty -o -p 115200 ttyS0 vt220": true,
		"/sbin/agetty tty1":                     false,
		"cat ttyS0":                             false,
		"":                                      false,
	} {
		if got := (Process{Words: strings.Split(line, " ")}).waitsFor([]string{"/dev/ttyS0"}); got != want {
			t.Errorf("%q waits for ttyS0 = %v; want %v", line, got, want)
		}
	}
}
