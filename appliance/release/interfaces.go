package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/frontend/ied"
	"bumpless/ha/replicated"
)

// exports maps the kinds of `bumpless site export` that are the same for every site to their file names.
var exports = map[string]string{
	"mib":         "BUMPLESS-MIB.txt",
	"openapi":     "openapi.json",
	"alert-rules": "alert-rules.yaml",
	"dashboard":   "dashboard.json",
}

// interfaces adds the files that describe Bumpless to other systems, and the man pages.
func (r *release) interfaces(ctx context.Context) error {
	program, err := r.program(ctx, server)
	if err != nil {
		return err
	}
	for kind, name := range exports {
		text, err := output(ctx, r.root, nil, program, "site", "export", kind)
		if err == nil {
			err = os.WriteFile(filepath.Join(r.dir, name), text, 0o644)
		}
		if err != nil {
			return err
		}
	}
	icd, err := exampleICD(r.root, r.version)
	if err == nil {
		err = os.WriteFile(filepath.Join(r.dir, "example.icd"), []byte(icd), 0o644)
	}
	if err != nil {
		return err
	}
	if _, err := output(ctx, r.root, nil, program, "man", filepath.Join(r.work, "man1")); err != nil {
		return err
	}
	_, err = output(ctx, r.work, []string{"TAR_OPTIONS=", "GZIP="}, "tar", "--sort=name", "--format=gnu", "--owner=0",
		"--group=0", "--numeric-owner", "--mode=u=rwX,go=rX", fmt.Sprint("--mtime=@", r.source.time.Unix()),
		"--use-compress-program=gzip --no-name", "-cf", r.file("-man.tar.gz"), "man1")
	return err
}

// exampleICD returns the SCL file of the first host of the example site. `bumpless site export icd` needs a running
// site, so exampleICD makes the part of the view that decides the model's structure.
func exampleICD(root, version string) (string, error) {
	site, err := config.Load(filepath.Join(root, "appliance/config/example.yaml"))
	if err != nil {
		return "", err
	}
	site = site.Numbered(config.Site{})
	view := api.View{Release: version}
	view.Site, view.Host = site.Site, site.Hosts[0].Name
	for _, h := range site.Hosts {
		view.Hosts = append(view.Hosts,
			api.HostStatus{Name: h.Name, Role: replicated.Role(h.Role), Number: site.Numbers.Hosts[h.Name]})
	}
	for _, g := range site.Guests {
		var guest api.Guest
		guest.Name, guest.Number = g.Name, site.Numbers.Guests[g.Name]
		view.Guests = append(view.Guests, guest)
	}
	return ied.ICD(site, view)
}
