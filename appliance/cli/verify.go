package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/output"
	"bumpless/appliance/cli/terminal"
	"bumpless/appliance/evidence"
	"bumpless/ha/replicated"
)

// verifyCommand returns `history verify`. It needs no daemon, only the exported records and the CA certificate.
func (v *localCommands) verifyCommand(t *target) *cobra.Command {
	var page, revoked string
	c := &cobra.Command{
		Use:   "verify FILE..",
		Short: "verify exported records offline: check signatures and verdicts, and that none is missing",
		Args:  cobra.ArbitraryArgs,
		Long: "The CA certificate is --ca, or ca.crt in the site's pki_dir. `-` reads standard input.\n" +
			"A signature of a revoked certificate does not count, unless its host was removed or replaced later.\n" +
			"The revocations come from --revoked, or else from a daemon, if one answers.\n" +
			"The exit status is 1 if a record was changed, is missing, was signed by only one host, or states a\n" +
			"verdict that its measurements do not give. A sound record of a failed drill does not change it.",
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return commands.Misuse("history verify: FILE is missing; `%shistory export > FILE` makes one", v.Prefix)
			}
			return v.verify(t, args, page, revoked)
		},
	}
	c.Flags().StringVar(&page, "html", "", "also write an HTML report for an auditor to this `file`")
	c.Flags().StringVar(&revoked, "revoked", "", "read the output of pki status --json from this `file`")
	return c
}

// maxRevokedBytes bounds the file of --revoked.
const maxRevokedBytes = 8 << 20

// voids returns the site's revocations from the named file, or else from a daemon. It returns nil if none answers.
func (v *localCommands) voids(t *target, file string) (evidence.Voids, error) {
	if file == "" {
		const timeout = 3 * time.Second
		ctx, cancel := context.WithTimeout(t.ctx, timeout)
		defer cancel()
		var voids evidence.Voids
		if conn, err := v.Open(); err == nil { // otherwise the report states that the revocations are not known
			if list, err := api.ListRevocations.Call(ctx, conn, api.Nothing{}); err == nil {
				voids = list.Voids
			}
		}
		return voids, nil
	}
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var answer struct{ Revoked replicated.Revocations }
	for lines := json.NewDecoder(io.LimitReader(f, maxRevokedBytes)); err == nil && answer.Revoked == nil; {
		err = lines.Decode(&answer)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s is not the output of `%spki status --json`", file, v.Prefix), err)
	}
	return answer.Revoked.Voids, nil
}

func (v *localCommands) verify(t *target, files []string, page, revoked string) error {
	ca := t.ca
	if ca == "" {
		site, err := t.local()
		if err != nil {
			return fmt.Errorf("the site's CA is not known; pass --ca FILE: %w", err)
		}
		ca = filepath.Join(site.PKIDir, "ca.crt")
	}
	var all []evidence.Envelope
	for _, name := range files {
		list, err := readRecords(t, name)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		all = append(all, list...)
	}
	report, err := v.verifyRecords(t, all, ca, revoked)
	if err != nil {
		return err
	}
	if page != "" {
		if err := writePage(page, report, ca); err != nil {
			return err
		}
	}
	if err := v.Answer("report", report, func() { output.PrintEvidence(v.Screen, report) }); err != nil {
		return err
	}
	if !report.Sound() {
		return &commands.Ended{Status: commands.Failed}
	}
	return nil
}

// verifyRecords verifies records against the CA in the file ca. revoked is the value of --revoked.
func (v *localCommands) verifyRecords(
	t *target, list []evidence.Envelope, ca, revoked string,
) (evidence.Report, error) {
	authority, err := evidence.Authority(ca)
	if err != nil {
		return evidence.Report{}, err
	}
	voids, err := v.voids(t, revoked)
	if err != nil {
		return evidence.Report{}, err
	}
	return evidence.Verify(list, authority, voids)
}

func readRecords(t *target, name string) ([]evidence.Envelope, error) {
	return terminal.Interruptible(t.ctx, func() ([]evidence.Envelope, error) {
		if name == "-" {
			return evidence.Read(t.program.In)
		}
		f, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		return evidence.Read(f)
	})
}

func writePage(path string, r evidence.Report, ca string) error {
	f, err := os.Create(path)
	if err != nil {
		return fmt.Errorf("write the page: %w", err)
	}
	checked := fmt.Sprintf("Checked on %s against the CA in %s.", time.Now().Format("2006-01-02 15:04 MST"),
		filepath.Base(ca))
	if !r.RevocationsChecked {
		checked += " Revocations were not checked."
	}
	if err := errors.Join(evidence.Page(f, r, checked), f.Close()); err != nil {
		return fmt.Errorf("write the page: %w", err)
	}
	return nil
}
