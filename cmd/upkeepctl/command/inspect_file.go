package command

import (
	"github.com/spf13/cobra"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/printer"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/server/state/inspect"
)

func newInspectFile(a *app) *cobra.Command {
	r := &inspectpb.PageRequest{}
	var cells int32
	var files stopped
	cmd := &cobra.Command{
		Use:   "file",
		Args:  noArguments,
		Short: "Shows how the pages of the database file are used, or one page",
		Long: `Shows how the pages of the database file are used: the number of pages of each
bucket, how full they are, and the free pages. With --page, it shows the keys on
one page, and the path to the page from the root of its bucket.`,
	}
	cmd.Flags().Int64Var(&r.Page, "page", 0, "show this page")
	cmd.Flags().Int64Var(&r.Limit, "limit", 0, "with --page: maximum number of keys to show (default: 200)")
	cmd.Flags().Int64Var(&r.Skip, "skip", 0, "with --page: number of keys to skip")
	cmd.Flags().Int32Var(&cells, "cells", 0, "add a map of the file with at most this number of cells to the JSON output")
	files.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		f := cmd.Flags()
		if f.Changed("page") {
			if f.Changed("cells") {
				return badArgs("--cells and --page cannot be used together")
			}
			return inspectEither(a, cmd, &files, r, inspectpb.InspectClient.Page, (*inspect.Files).Page, (*printer.Inspect).Page)
		}
		if f.Changed("limit") || f.Changed("skip") {
			return badArgs("--limit and --skip can only be used with --page")
		}
		of := &inspectpb.FileRequest{Cells: cells}
		return inspectEither(a, cmd, &files, of, inspectpb.InspectClient.File, (*inspect.Files).File, (*printer.Inspect).File)
	}
	return cmd
}
