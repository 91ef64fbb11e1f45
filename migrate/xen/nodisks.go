package xen

import (
	"context"
	"errors"
)

// errNoDisks is returned for local disks, because Xen has no disk mirroring that a move could use.
var errNoDisks = errors.New("the local disks of a guest under Xen cannot be moved; " +
	"put its disks on storage that both hosts can access")

// noDisks implements the disk mirroring methods of a move by rejecting them.
type noDisks struct{}

func (noDisks) DiskSocket() string                            { return "" }
func (noDisks) AttachTarget(context.Context, string) error    { return errNoDisks }
func (noDisks) StartMirror(context.Context, string) error     { return errNoDisks }
func (noDisks) Running(context.Context) error                 { return errNoDisks }
func (noDisks) FinishMirrors(context.Context, []string) error { return errNoDisks }
func (noDisks) RemoveMirrors(context.Context) error           { return nil }
func (noDisks) InStep(context.Context, []string) (bool, int64, error) {
	return false, 0, errNoDisks
}
func (noDisks) Export(context.Context, []string) (string, error) { return "", errNoDisks }
func (noDisks) StopExport(context.Context) error                 { return nil }
func (noDisks) NotExported(context.Context) error                { return nil }
