package commands

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/audit"
	"bumpless/appliance/cli/output"
)

func (v *Runner) recordsCommand() *cobra.Command {
	newest := 20
	list := func(c *cobra.Command, _ []string) error {
		return v.withRecords(c.Context(), api.RecordsRequest{Limit: newest},
			func(_ []audit.Envelope, list []audit.Record) error {
				return v.Answer("records", "records", list, func() { output.PrintRecords(v.Screen, list) })
			})
	}
	c := &cobra.Command{
		Use:   "records",
		Short: "list the signed records of moves, drains, failovers and drills",
		Args:  NoArgs,
		RunE:  list,
	}
	c.Flags().IntVar(&newest, "limit", newest, "maximum number of records; 0 means as many as fit into one response")
	c.AddCommand(
		&cobra.Command{
			Use:   "show [ID]",
			Short: "show a record; without ID, the newest record",
			Args:  AtMost("ID"),
			RunE: func(c *cobra.Command, args []string) error {
				return v.withRecords(c.Context(), oneRecord(args), func(_ []audit.Envelope, list []audit.Record) error {
					if len(list) == 0 {
						return api.Refusef("not-found", "there is no record yet")
					}
					return v.Answer("records", "record", list[0], func() { output.PrintRecord(v.Screen, list[0]) })
				})
			},
		},
		&cobra.Command{
			Use:   "export [ID]",
			Short: "export a signed record for `drill verify`; without ID, all records",
			Args:  AtMost("ID"),
			RunE: func(c *cobra.Command, args []string) error {
				r := api.RecordsRequest{}
				if len(args) == 1 {
					r.ID = args[0]
				}
				return v.withRecords(c.Context(), r, func(list []audit.Envelope, _ []audit.Record) error {
					for _, e := range list {
						b, err := json.Marshal(e)
						if err != nil {
							return err
						}
						if _, err := fmt.Fprintf(v.Screen.Out, "%s\n", b); err != nil {
							return fmt.Errorf("export records: %w", err)
						}
					}
					return nil
				})
			},
		})
	return c
}

func oneRecord(args []string) api.RecordsRequest {
	if len(args) == 1 {
		return api.RecordsRequest{ID: args[0]}
	}
	return api.RecordsRequest{Limit: 1}
}

func (v *Runner) withRecords(
	ctx context.Context, r api.RecordsRequest, do func([]audit.Envelope, []audit.Record) error,
) error {
	return v.Call(ctx, func(ctx context.Context, b api.Conn) error {
		envelopes, err := api.ListRecords.Call(ctx, b, r)
		if err != nil {
			return err
		}
		list, err := audit.Records(envelopes)
		if err != nil {
			return err
		}
		return do(envelopes, list)
	})
}

// noteCommand returns `drill note`, which appends a note to an audit record.
func (v *Runner) noteCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "note ID TEXT",
		Short: "append a note to a record; the record itself stays unchanged",
		Args:  cobra.ArbitraryArgs,
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) < 2 {
				return Misuse("drill note: run `%sdrill note ID TEXT`; `%srecords` lists the IDs", v.Prefix, v.Prefix)
			}
			return v.Call(c.Context(), func(ctx context.Context, b api.Conn) error {
				a, err := api.AddNote.Call(ctx, b, api.NoteRequest{ID: args[0], Text: strings.Join(args[1:], " ")})
				if err != nil {
					return err
				}
				return v.Answer("drill", "accepted", a, func() { v.Screen.Printf("%s\n", a.Text) })
			})
		},
	}
}
