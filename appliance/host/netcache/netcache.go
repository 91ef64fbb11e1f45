// Package netcache remembers a list of the kernel's network interfaces or addresses until the kernel announces a
// change. Reading such a list costs far more than asking whether it has changed.
package netcache

import (
	"errors"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// settleTime is how long after a change the list is still read each time. The kernel announces a change of a carrier
	// up to 1 s late if it has just announced another one (net/core/link_watch.c).
	settleTime = 1500 * time.Millisecond
	// maxAge limits the effect of a change that the kernel does not announce, such as a bridge setting made by ioctl.
	maxAge = 5 * time.Second
)

// Cache holds the last result of Read. The kernel queues an announcement before it acknowledges a change, so Get never
// returns a list from before a change that its caller has made. A Cache serves one network namespace, and keeps one
// socket open for the life of the process.
type Cache[T any] struct {
	// Groups are the RTMGRP_* groups in which the kernel announces changes of the list; see rtnetlink(7).
	Groups uint32
	// Read reads the list from the kernel.
	Read func() (T, error)

	mu         sync.Mutex
	socket     int
	subscribed bool
	changedAt  time.Time
	value      T
	validUntil time.Time
}

// Get returns the current list. The caller must not modify it.
func (c *Cache[T]) Get() (T, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.changed() {
		c.changedAt, c.validUntil = now, time.Time{}
	}
	if now.Before(c.validUntil) {
		return c.value, nil
	}
	value, err := c.Read()
	if err == nil && now.Sub(c.changedAt) >= settleTime {
		c.value, c.validUntil = value, now.Add(maxAge)
	}
	return value, err
}

// changed discards the queued announcements. It returns false only if there has certainly been none since the last
// call.
func (c *Cache[T]) changed() bool {
	if !c.subscribed {
		c.subscribed = c.subscribe() == nil // without a subscription, each Get reads the list
		return true
	}
	const maxDiscarded = 1024 // the next call discards the rest
	for n := range maxDiscarded {
		// Any other error, such as ENOBUFS for lost announcements, counts as a change.
		if _, err := unix.Read(c.socket, make([]byte, 1)); errors.Is(err, unix.EAGAIN) {
			return n > 0
		}
	}
	return true
}

func (c *Cache[T]) subscribe() (err error) {
	c.socket, err = unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	if err := unix.Bind(c.socket, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: c.Groups}); err != nil {
		return errors.Join(err, unix.Close(c.socket))
	}
	return nil
}
