package xen

import (
	"context"
	"errors"
)

// errNoDisks is returned for local disks, because Xen has no disk mirroring that a move could use.
var errNoDisks = errors.New("the local disks of a guest under Xen cannot be moved; " +
	"put its disks on storage that both hosts can access")

// noDisks rejects the calls that a move makes only for local disks.
type noDisks struct{}

func (noDisks) Running(context.Context) error      { return errNoDisks }
func (noDisks) ReleaseDisks(context.Context) error { return errNoDisks }
