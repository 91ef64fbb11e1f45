package main

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"bumpless/appliance/testbed/refsite"
)

// supportBundle saves a support bundle, and checks that it has the files of every host and no secret.
func (s *story) supportBundle() error {
	path, err := filepath.Abs(filepath.Join(s.options.Out, s.options.name()+"-support.zip"))
	if err == nil {
		err = s.do("site", "support-bundle", path)
	}
	if err != nil {
		return err
	}
	bundle, err := zip.OpenReader(path)
	if err != nil {
		return err
	}
	defer bundle.Close()
	want := map[string][]string{"config.yaml": {refsite.Visitor}, "status.json": {refsite.Main1}}
	if s.options.image != "" { // the hosts in namespaces have no journal
		want["system.log"] = []string{"the appliance is starting", "part=kernel", "msg=start "}
	}
	if err := checkBundle(bundle, want, s.site.Secrets); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	s.logf("its %d files have none of the site's %d secrets, no key and no password hash",
		len(bundle.File), len(s.site.Secrets))
	return nil
}

// checkBundle returns an error if a host's file lacks a text that want has for its name, or if any file has a secret.
func checkBundle(bundle fs.FS, want map[string][]string, secrets []string) error {
	var errs []error
	for _, host := range refsite.Hosts {
		for name, texts := range want {
			content, err := fs.ReadFile(bundle, host+"/"+name)
			for _, text := range texts {
				if err == nil && !bytes.Contains(content, []byte(text)) {
					err = fmt.Errorf("%s/%s lacks %q", host, name, text)
				}
			}
			errs = append(errs, err)
		}
	}
	// The case and the dashes of a token do not matter.
	plain := func(text string) string { return strings.ToLower(strings.ReplaceAll(text, "-", "")) }
	err := fs.WalkDir(bundle, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := fs.ReadFile(bundle, name)
		text := plain(string(content))
		for _, secret := range slices.Concat(secrets, []string{"BEGIN PRIVATE KEY", "EC PRIVATE KEY", "pbkdf2-sha256:"}) {
			if strings.Contains(text, plain(secret)) {
				errs = append(errs, fmt.Errorf("%s has the secret %q", name, secret))
			}
		}
		return err
	})
	return errors.Join(append(errs, err)...)
}
