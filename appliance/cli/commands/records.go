package commands

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/output"
	"bumpless/appliance/evidence"
)

func (v *Runner) recordsCommand() *cobra.Command {
	limit := 20
	c := &cobra.Command{
		Use:   "records [ID|last]",
		Short: "list the signed records of moves, drains, failovers and drills, or show one",
		Args:  AtMost("ID"),
		RunE: func(c *cobra.Command, args []string) error {
			return v.withRecords(c.Context(), selectRecords(args, limit),
				func(_ []evidence.Envelope, list []evidence.Record) error {
					switch {
					case len(args) == 0:
						return v.Answer("records", list, func() { output.PrintRecords(v.Screen, list) })
					case len(list) == 0:
						return api.Refusef("not-found", "there is no record yet")
					}
					return v.Answer("record", list[0], func() { output.PrintRecord(v.Screen, list[0]) })
				})
		},
	}
	c.Flags().IntVar(&limit, "limit", limit, "maximum number of records; 0 means as many as fit into one response")
	return c
}

func (v *Runner) exportRecordsCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "export [ID|last]",
		Short: "export a signed record for `history verify`; without ID, all records",
		Args:  AtMost("ID"),
		RunE: func(c *cobra.Command, args []string) error {
			return v.withRecords(c.Context(), selectRecords(args, 0), func(list []evidence.Envelope, _ []evidence.Record) error {
				for _, e := range list {
					if err := json.NewEncoder(v.Screen.Out).Encode(e); err != nil {
						return fmt.Errorf("export records: %w", err)
					}
				}
				return nil
			})
		},
	}
}

// selectRecords returns the request for the argument [ID|last]. Without an argument, it selects up to limit records.
func selectRecords(args []string, limit int) api.RecordsRequest {
	switch {
	case len(args) == 0:
		return api.RecordsRequest{Limit: limit}
	case args[0] == "last":
		return api.RecordsRequest{Limit: 1}
	}
	return api.RecordsRequest{ID: args[0]}
}

func (v *Runner) withRecords(
	ctx context.Context, r api.RecordsRequest, do func([]evidence.Envelope, []evidence.Record) error,
) error {
	envelopes, err := Get(ctx, v, api.ListRecords, r)
	if err != nil {
		return err
	}
	list, err := evidence.Records(envelopes)
	if err != nil {
		return err
	}
	return do(envelopes, list)
}

// noteCommand returns `history note`, which appends a note to a signed record.
func (v *Runner) noteCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "note ID TEXT",
		Short: "append a note to a record; the record itself stays unchanged",
		Args:  cobra.ArbitraryArgs,
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) < 2 {
				return Misuse("history note: run `%shistory note ID TEXT`; `%shistory records` lists the IDs", v.Prefix, v.Prefix)
			}
			return Submit(c.Context(), v, api.AddNote, api.NoteRequest{ID: args[0], Text: strings.Join(args[1:], " ")})
		},
	}
}
