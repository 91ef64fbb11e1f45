package web

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strconv"
	"strings"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/flows/guestadd"
	"bumpless/appliance/host/input"
)

func init() {
	addPage(page{
		Path: "/add-guest", Template: "addguest", Section: "Guests", Scripts: []string{"upload.js"},
		Load: func(r *request) (any, error) { return guestadd.DefaultBudgetMs, api.AddGuest.Allow(r.User) },
	})
	addUpload("/add-guest/socket", api.AddGuest.Effect, addGuests)
}

// currentSite returns the site's configuration.
func currentSite(ctx context.Context, conn api.Conn) (config.Site, error) {
	c, err := api.GetConfig.Call(ctx, conn, api.Nothing{})
	if err != nil {
		return config.Site{}, err
	}
	return c.Site()
}

// addGuests does what `guest add` does, with the files in the browser.
func addGuests(ctx context.Context, r *request, u *upload) (end uploadEnd, err error) {
	options, sources, err := importOf(u)
	if err != nil {
		return end, err
	}
	site, err := currentSite(ctx, r.Conn)
	if err != nil {
		return end, err
	}
	guests, err := options.Read(site, sources)
	if err == nil {
		err = guestadd.ChooseServers(ctx, r.Conn, site, guests, options.PreferredHost, false)
	}
	if err != nil {
		return end, err
	}
	for _, g := range guests {
		for _, note := range g.Notes {
			u.print(fmt.Sprintf("%s: %s", g.Guest.Name, note))
		}
	}
	a := guestadd.Adder{
		Options: guestadd.Options{
			Off: u.Fields.Has("off"), ReplaceDisks: u.Fields.Has("replace-disks"), DryRun: u.Fields.Has("dry-run"),
		},
		Conn: r.Conn, Files: options.Files, OnProgress: u.progress,
		OnAccepted: func(a api.Accepted) error {
			end.Text = strings.Join(append([]string{a.Text}, a.Plan...), "\n")
			return nil
		},
	}
	kept, err := a.Add(ctx, guests)
	if kept {
		u.print("The uploaded data is kept. Add the guests again to continue.")
	}
	if !a.DryRun {
		end.Link, end.LinkText = "/guests", "Show the guests"
	}
	return end, err
}

// importOf returns the options that the form sets, and the files that define guests.
func importOf(u *upload) (o guestadd.Import, sources []guestadd.Source, err error) {
	o = guestadd.Import{
		BudgetMs: guestadd.DefaultBudgetMs, Group: u.Fields.Get("group"), Disks: u.Fields.Get("disks"),
		PreferredHost: u.Fields.Get("preferred-host"),
	}
	if text := u.Fields.Get("budget-ms"); text != "" {
		if o.BudgetMs, err = strconv.Atoi(text); err != nil {
			return o, nil, fmt.Errorf("the downtime budget %.20q is not a number of milliseconds", text)
		}
		o.BudgetSet = true
	}
	if o.Networks, err = parsePairs(u.Fields.Get("network")); err != nil {
		return o, nil, err
	}
	if o.IEDs, err = parsePairs(u.Fields.Get("ied")); err != nil {
		return o, nil, err
	}
	files := map[string]*io.SectionReader{}
	for _, f := range u.Files {
		files[f.Name] = f.SectionReader
		switch path := filepath.Join(input.UploadDir, f.Name); f.Field {
		case "scd":
			o.SCD = path
		case "definitions":
			source, err := guestadd.ReadSource(path, f)
			if err != nil {
				return o, nil, err
			}
			sources = append(sources, source)
		}
	}
	if o.Files = input.Uploaded(files); len(sources) == 0 {
		err = errors.New("no file defines a guest: choose its libvirt XML file")
	}
	return o, sources, err
}

// parsePairs parses a list such as "a=b, c=d".
func parsePairs(text string) (map[string]string, error) {
	pairs := map[string]string{}
	for pair := range strings.FieldsSeq(strings.ReplaceAll(text, ",", " ")) {
		name, value, _ := strings.Cut(pair, "=")
		if name == "" || value == "" {
			return nil, fmt.Errorf("%.60q is not of the form NAME=VALUE", pair)
		}
		pairs[name] = value
	}
	return pairs, nil
}
