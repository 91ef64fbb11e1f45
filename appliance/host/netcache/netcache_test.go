package netcache_test

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/host/netcache"
	"bumpless/appliance/testbed"
)

func TestMain(m *testing.M) {
	testbed.Enter() // the test adds addresses, so it needs its own network namespace
	os.Exit(m.Run())
}

func TestListIsReadOnlyWhenItMayHaveChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failure error
		reads := 0
		c := netcache.Cache[int]{
			Groups: unix.RTMGRP_IPV4_IFADDR,
			Read:   func() (int, error) { reads++; return reads, failure },
		}
		for i, step := range []struct {
			what          string
			wait          time.Duration
			change, fails bool
			want          int
		}{
			{what: "at first", want: 1},
			{what: "once settled", wait: 2 * time.Second, want: 2},
			{what: "without a change", wait: 4 * time.Second, want: 2},
			{what: "at once after a change", change: true, want: 3},
			{what: "while an announcement may be late", wait: time.Second, want: 4},
			{what: "when reading fails", wait: time.Second, fails: true, want: 5},
			{what: "after a failure", want: 6},
			{what: "without a change", want: 6},
			{what: "when the list is old", wait: 5 * time.Second, want: 7},
		} {
			time.Sleep(step.wait)
			if step.change {
				if err := testbed.IP(fmt.Sprintf("address add 192.0.2.%d/32 dev lo", i)); err != nil {
					t.Fatal(err)
				}
			}
			if failure = nil; step.fails {
				failure = errors.New("no memory")
			}
			if got, err := c.Get(); got != step.want || err != failure {
				t.Errorf("%s: Get() = %d, %v; want %d, %v", step.what, got, err, step.want, failure)
			}
		}
	})
}
