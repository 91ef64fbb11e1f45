package fence

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// strip writes a fence program that simulates a power strip. A file holds the state of the outlet.
func strip(t *testing.T, status string) (d Device, outlet string) {
	t.Helper()
	dir := t.TempDir()
	outlet = filepath.Join(dir, "outlet-host-b")
	script := "#!/bin/sh\no=$FENCE_ADDRESS/outlet-$2\ncase $1 in\nstatus) " + status + ";;\n*) echo $1 >$o;;\nesac\n"
	path := filepath.Join(dir, "strip")
	if err := os.WriteFile(path, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(outlet, []byte("on\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	d, err := Open(Config{Host: "host-b", Kind: KindExec, Program: path, Address: dir})
	if err != nil {
		t.Fatal(err)
	}
	return d, outlet
}

func TestProgramSwitchesAndReadsBack(t *testing.T) {
	d, _ := strip(t, "cat $o")
	if was, err := TurnOff(within(t, 5*time.Second), d, sure); was != On || err != nil {
		t.Errorf("TurnOff() = %s, %v; want it on before, and off", was, err)
	}
	if err := TurnOn(within(t, 5*time.Second), d); err != nil {
		t.Error(err)
	}
}

func TestProgramBadOutputIsUnknown(t *testing.T) {
	for status, want := range map[string]string{
		"echo perhaps":              `printed "perhaps"`,
		"echo no bus >&2; exit 1":   "no bus",
		"yes | head -c 100000":      "want on or off",
		"sleep 5":                   "killed",
		"echo off; exit 3":          "exit status 3",
		"printf 'off\\nnot really'": "want on or off",
	} {
		d, _ := strip(t, status)
		p, err := d.Power(within(t, time.Second))
		if p != Unknown {
			t.Errorf("%s: Power() = %s; want unknown", status, p)
		}
		wantError(t, err, want)
	}
}
