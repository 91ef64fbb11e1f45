package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"bumpless/appliance/audit"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/output"
	"bumpless/appliance/cli/terminal"
)

// verifyCommand returns `drill verify`. It needs no daemon, only the exported records and the CA certificate.
func (v *localCommands) verifyCommand(t *target) *cobra.Command {
	page := ""
	c := &cobra.Command{
		Use:   "verify FILE..",
		Short: "verify exported records offline: check signatures and verdicts, and that none is missing",
		Args:  cobra.ArbitraryArgs,
		Long: "The CA certificate is --ca, or ca.crt in the site's pki_dir. `-` reads standard input.\n" +
			"The exit status is 1 if a record was changed, is missing, was signed by only one host, or states a\n" +
			"verdict that its measurements do not give. A sound record of a failed drill does not change it.",
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return commands.Misuse("drill verify: FILE is missing; `%srecords export > FILE` makes one", v.Prefix)
			}
			return v.verify(t, args, page)
		},
	}
	c.Flags().StringVar(&page, "html", "", "also write an HTML report for an auditor to this `file`")
	return c
}

func (v *localCommands) verify(t *target, files []string, page string) error {
	ca := t.ca
	if ca == "" {
		site, err := t.local()
		if err != nil {
			return fmt.Errorf("the site's CA is not known; pass --ca FILE: %w", err)
		}
		ca = filepath.Join(site.PKIDir, "ca.crt")
	}
	authority, err := audit.Authority(ca)
	if err != nil {
		return err
	}
	var all []audit.Envelope
	for _, name := range files {
		list, err := readRecords(t, name)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		all = append(all, list...)
	}
	report, err := audit.Verify(all, authority)
	if err != nil {
		return err
	}
	if page != "" {
		if err := writePage(page, report, ca); err != nil {
			return err
		}
	}
	if err := v.Answer("drill", "report", report, func() { output.PrintEvidence(v.Screen, report) }); err != nil {
		return err
	}
	if !report.Sound() {
		return &commands.Ended{Status: commands.Failed}
	}
	return nil
}

func readRecords(t *target, name string) ([]audit.Envelope, error) {
	return terminal.Interruptible(t.ctx, func() ([]audit.Envelope, error) {
		if name == "-" {
			return audit.Read(t.program.In)
		}
		f, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		return audit.Read(f)
	})
}

func writePage(path string, r audit.Report, ca string) error {
	f, err := os.Create(path)
	if err != nil {
		return fmt.Errorf("write the page: %w", err)
	}
	checked := fmt.Sprintf("Checked on %s against the CA in %s.", time.Now().Format("2006-01-02 15:04 MST"),
		filepath.Base(ca))
	if err := errors.Join(audit.Page(f, r, checked), f.Close()); err != nil {
		return fmt.Errorf("write the page: %w", err)
	}
	return nil
}
