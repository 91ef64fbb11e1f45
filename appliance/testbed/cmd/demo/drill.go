package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"bumpless/appliance/testbed"
)

// drill: an operator has the site prove itself.
func (s *story) drill() error {
	s.logf("9. an operator starts a drill at %s", hostA)
	output, err := s.consoles[hostA].do(s.ctx, "drill move "+guestName)
	if err != nil {
		return err
	}
	if !strings.Contains(output, "the drill passed") {
		return fmt.Errorf("the drill did not pass: %s", output)
	}
	last, err := s.verified(hostA)
	if err != nil {
		return err
	}
	if err := s.takeMoves("drill", last.Report.CorruptPages); err != nil {
		return err
	}
	_, id, _ := strings.Cut(output, "records show ")
	return s.checkRecords(strings.TrimRight(id, "`\r\n"))
}

// pageName of the auditor's page, on host-a's disk and in the demo's results.
const pageName = "records.html"

// checkRecords as an auditor does: with the records and the authority's certificate only.
func (s *story) checkRecords(drill string) error {
	s.logf("10. the drill's record; an auditor checks it and the others, for which he needs no daemon")
	if _, err := s.consoles[hostA].do(s.ctx, "records show "+drill); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(s.ctx, time.Minute)
	defer cancel()
	script := `"$0" --site "$1" records export | "$0" --site "$1" drill verify --html "$2" -`
	page := filepath.Join(testbed.DiskDir, pageName)
	out, err := s.cluster.Bed.Host(hostA).Exec(ctx, "sh", "-c", script, s.binary, s.cluster.SiteFile(), page)
	if err != nil {
		return fmt.Errorf("the records are not sound: %w", err)
	}
	for line := range strings.Lines(string(out)) {
		s.screen.logf(indent + strings.TrimRight(line, "\n"))
	}
	return nil
}

// savePage puts the auditor's page beside the other results.
func (s *story) savePage(dir string) error {
	b, err := os.ReadFile(filepath.Join(s.cluster.Bed.Host(hostA).Dir, pageName))
	if errors.Is(err, os.ErrNotExist) {
		return nil // the story did not come that far, which is reported
	}
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, pageName), b, 0o644)
}
