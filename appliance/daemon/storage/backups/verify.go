package backups

import (
	"context"
	"errors"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
	"bumpless/appliance/storage/backup"
	"bumpless/ha/replicated"
)

func refuseIfNotFound(err error) error {
	if errors.Is(err, backup.ErrNotFound) {
		return api.Refusef(replicated.NotFound, "%v", err)
	}
	return err
}

// find returns the requested backup, after it has checked its signature.
func (o *operation) find(ctx context.Context) (*backup.Backup, error) {
	_, id := o.Copy.Split()
	b, err := backup.Find(o.store, o.trust, id, o.Guest)
	if err != nil {
		return nil, refuseIfNotFound(err)
	}
	o.found(b)
	o.step("backup %s of %s is signed by a host of the site", b.ID, time.UnixMilli(b.AtMs).UTC().Format(time.RFC3339))
	return b, ctx.Err()
}

// verify reads every blob of a backup. If the request has the key, it runs a restore drill instead.
func (o *operation) verify(ctx context.Context) error {
	if o.Key != "" {
		o.record.Kind = evidence.RestoreDrill
		return o.drill(ctx)
	}
	b, err := o.find(ctx)
	if err != nil {
		return err
	}
	total := b.Bytes()
	if o.DryRun {
		o.step("would read %s with %s", api.Count(len(b.Blobs), "blob"), size(total))
		return nil
	}
	o.record.Claim = "every blob of the backup is stored as a host of the site has signed it; none is decrypted"
	err = b.Verify(ctx, func(blob backup.Blob, damaged bool) {
		if o.facts.CheckedBlobs++; damaged {
			o.facts.DamagedBlobs++
			return
		}
		o.read(ctx, blob.Bytes)
		o.progress("verify", o.facts.ReadBytes, total)
	})
	o.step("checked %d of %s: %d damaged, %s intact", o.facts.CheckedBlobs, api.Count(len(b.Blobs), "blob"),
		o.facts.DamagedBlobs, size(o.facts.ReadBytes))
	return errors.Join(err, b.Complete())
}

// drill takes the path of a restore up to the first change. It deletes each scratch file when it is checked, and starts
// no guest.
func (o *operation) drill(ctx context.Context) error {
	o.record.Claim = "the backup can be decrypted, and its files can be written to a server and read back unchanged; " +
		"no guest is started from them"
	p, err := o.plan(ctx)
	if err != nil {
		return err
	}
	for _, g := range p.guests {
		if o.DryRun {
			o.step("would restore guest %s into scratch files on host %s", g.Name, g.host)
			continue
		}
		for _, i := range itemsOf(g.Guest) {
			if _, err := o.stage(ctx, p, g, i, g.host, true); err != nil {
				return err
			}
		}
		o.facts.Guests = append(o.facts.Guests, g.Name)
	}
	if o.Guest != "" {
		return nil
	}
	return p.backup.Complete()
}
