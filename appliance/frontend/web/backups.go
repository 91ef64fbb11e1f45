package web

import (
	"cmp"
	"context"
	"slices"
	"time"

	"bumpless/appliance/api"
)

func init() {
	addPage(page{Path: "/backups", Template: "backups", Section: "Backups", Load: loadBackups})
	addConfirmed("/backups/create", "Write the backup", backupAction(api.CreateBackup, "Guests keep running."))
	addConfirmed("/backups/restore", "Restore the guest",
		backupAction(api.Restore, "The guest is stopped, and loses everything that it has written since the backup."))
	addConfirmed("/backups/delete", "Delete the backup", backupAction(api.DeleteBackup, "This cannot be undone."))
	addAction("/backups/verify",
		func(r *request) (result, error) { return backupAction(api.VerifyBackup, "")(r, false) })
}

// loadBackups returns the backups, the newest first.
func loadBackups(r *request) (any, error) {
	var list fetched[[]api.Copy]
	ctx, cancel := context.WithTimeout(r.Context(), api.CallTimeout)
	defer cancel()
	err := api.ListCopies.Call(ctx, r.Conn, api.BackupRequest{}, func(c api.Copy) { list.Value = append(list.Value, c) })
	if err != nil {
		list.Problem = problemOf(err).Text
	}
	slices.SortStableFunc(list.Value, func(a, b api.Copy) int { return cmp.Compare(b.AtMs, a.AtMs) })
	return list, nil
}

// backupAction returns the action that begins w. Its confirmation shows consequence.
func backupAction(w api.Work[api.BackupRequest], consequence string) func(*request, bool) (result, error) {
	return func(r *request, dryRun bool) (result, error) {
		res, err := perform(r, w, api.BackupRequest{
			Guest: r.FormValue("guest"), Copy: api.CopyName(r.FormValue("copy")),
			GraceMs: int(time.Minute.Milliseconds()), Force: checked(r, "force"), DryRun: dryRun,
		}, dryRun)
		if dryRun {
			res.Text, res.Next = consequence, "/backups"
		}
		return res, err
	}
}
