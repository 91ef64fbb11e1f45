package web

import (
	"context"
	"fmt"
	"slices"
	"time"

	"bumpless/appliance/api"
)

func init() {
	addPage(page{Path: "/backups", Template: "backups", Section: "Backups", Load: loadBackups})
	addConfirmed("/backups/create", "Back up the site", createBackup)
	addAction("/backups/verify", func(r *request) (result, error) {
		return startBackupJob(r, "Verification of a backup", api.VerifyBackup, api.BackupRequest{ID: r.FormValue("id")})
	})
}

// loadBackups returns the backups, the newest first.
func loadBackups(r *request) (any, error) {
	var list fetched[[]api.Backup]
	ctx, cancel := context.WithTimeout(r.Context(), api.CallTimeout)
	defer cancel()
	if err := api.ListBackups.Call(ctx, r.Conn, api.BackupRequest{}, func(l api.BackupLine) {
		if l.Backup != nil {
			list.Value = append(list.Value, *l.Backup)
		}
	}); err != nil {
		list.Problem = problemOf(err).Text
	}
	slices.Reverse(list.Value)
	return list, nil
}

func createBackup(r *request, dryRun bool) (result, error) {
	in := api.BackupRequest{Force: checked(r, "force"), DryRun: dryRun}
	if !dryRun {
		return startBackupJob(r, "Backup of the site", api.CreateBackup, in)
	}
	plan := result{Text: "The guests keep running during the backup.", Next: "/backups"}
	err := api.CreateBackup.Call(r.Context(), r.Conn, in, func(l api.BackupLine) {
		plan.Lines = append(plan.Lines, l.Text)
	})
	return plan, err
}

func startBackupJob(
	r *request, title string, e api.Watch[api.BackupRequest, api.BackupLine], in api.BackupRequest,
) (result, error) {
	if err := e.Allow(r.User); err != nil {
		return result{}, err
	}
	return r.startJob(title, "/backups", func(ctx context.Context, conn api.Conn, print func(string)) error {
		var last api.BackupLine
		var reported time.Time
		if err := e.Call(ctx, conn, in, func(l api.BackupLine) {
			if last = l; l.Total == 0 {
				print(l.Text)
			} else if time.Since(reported) > 5*time.Second {
				reported = time.Now()
				print(fmt.Sprintf("%s: %s of %s", l.Text, api.Size(l.Bytes), api.Size(l.Total)))
			}
		}); err != nil {
			return err
		}
		return verdictError(last.Verdict, last.Record, print)
	})
}
