package control

import (
	"fmt"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/ha/replicated"
)

func TestResizeChangesNamedSizesAndNeverShrinksDisks(t *testing.T) {
	was := config.Guest{
		Name:      "scada",
		MemoryMiB: 512,
		VCPUs:     1,
		Disks: []config.Disk{
			{Path: "/local", Kind: config.DiskLocal, SizeMiB: 100},
			{Path: "/shared", Kind: config.DiskShared},
		},
	}
	for want, size := range map[string]api.GuestSize{
		"[memory_mib: from 512 to 256]":         {MemoryMiB: 256, VCPUs: 1},
		"[vcpus: from 1 to 2]":                  {VCPUs: 2},
		"[size_mib of /local: from 100 to 200]": {DisksMiB: map[string]int{"/local": 200}},
		"is not made smaller":                   {DisksMiB: map[string]int{"/local": 99}},
		"qemu-img resize":                       {DisksMiB: map[string]int{"/shared": 200}},
		`has no disk "/other"`:                  {DisksMiB: map[string]int{"/other": 200}},
	} {
		if _, changes, err := resized(was, size); !strings.Contains(fmt.Sprint(changes, err), want) {
			t.Errorf("resized(%+v) = %q, %v; want %q", size, changes, err, want)
		}
	}
}

func TestMoreMemoryMustAllowRestartAndFailover(t *testing.T) {
	server := func(memoryMiB int) replicated.Host {
		return replicated.Host{Role: replicated.Server, MemoryMiB: memoryMiB}
	}
	s := replicated.State{Hosts: map[string]replicated.Host{"a": server(4096), "b": server(2048), "c": server(1024)}}
	for _, c := range []struct {
		memoryMiB     int
		replica, want string
	}{
		{2048, "", "<nil>"},
		{2048, "c", "host c cannot run guest g: 1024 MiB"},
		{2049, "", "neither move nor fail over"},
		{4097, "", "host a cannot run guest g: 4096 MiB"},
	} {
		g := replicated.Guest{Owner: "a", Replica: replicated.Replica{Host: c.replica}}
		g.Name = "g"
		if err := hasRoom(s, g, c.memoryMiB); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("hasRoom(%d MiB, disks on %q) = %v; want %s", c.memoryMiB, c.replica, err, c.want)
		}
	}
}
