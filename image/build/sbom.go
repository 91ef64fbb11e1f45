package build

import (
	"debug/buildinfo"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/CycloneDX/cyclonedx-go"
)

// WriteSBOM writes a software bill of materials: the given Debian packages, the Go modules of the programs, and the
// package URLs in embedded. It omits the time stamp and the serial number to stay reproducible.
func WriteSBOM(path, version string, programs []string, packages []Package, embedded []string) error {
	var list []cyclonedx.Component
	add := func(kind cyclonedx.ComponentType, name, version, purl string) {
		list = append(list, cyclonedx.Component{
			BOMRef:     purl,
			Type:       kind,
			Name:       name,
			Version:    version,
			PackageURL: purl,
		})
	}
	for _, p := range packages {
		add(cyclonedx.ComponentTypeLibrary, p.Name, p.Version, fmt.Sprintf("pkg:deb/debian/%s@%s?arch=%s&distro=%s",
			p.Name, strings.ReplaceAll(p.Version, ":", "%3A"), p.Architecture, release))
	}
	for _, program := range programs {
		info, err := buildinfo.ReadFile(program)
		if err != nil {
			return fmt.Errorf("read the build information of %s: %w", program, err)
		}
		add(cyclonedx.ComponentTypePlatform, "go",
			info.GoVersion, "pkg:golang/std@"+strings.TrimPrefix(info.GoVersion, "go"))
		for _, m := range info.Deps {
			if m.Replace != nil {
				m = m.Replace
			}
			add(cyclonedx.ComponentTypeLibrary, m.Path, m.Version, "pkg:golang/"+m.Path+"@"+m.Version)
		}
	}
	for _, purl := range embedded {
		_, rest, _ := strings.Cut(purl, "/")
		name, release, _ := strings.Cut(rest, "@")
		if !strings.HasPrefix(purl, "pkg:") || name == "" || release == "" {
			return fmt.Errorf("%.80q is not a package URL such as pkg:npm/NAME@VERSION", purl)
		}
		add(cyclonedx.ComponentTypeLibrary, strings.ReplaceAll(name, "%40", "@"), release, purl)
	}
	slices.SortFunc(list, func(a, b cyclonedx.Component) int { return strings.Compare(a.BOMRef, b.BOMRef) })
	list = slices.CompactFunc(list, func(a, b cyclonedx.Component) bool { return a.BOMRef == b.BOMRef })
	bom := cyclonedx.NewBOM()
	bom.Metadata = &cyclonedx.Metadata{Component: &cyclonedx.Component{
		Type:    cyclonedx.ComponentTypeFirmware,
		Name:    "bumpless",
		Version: version,
	}}
	bom.Components = &list
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	if err := cyclonedx.NewBOMEncoder(f, cyclonedx.BOMFileFormatJSON).SetPretty(true).Encode(bom); err != nil {
		f.Close()
		return err
	}
	return f.Close()
}

// used returns the packages that contribute at least one file to the image.
func used(packages []Package, taken map[string]bool) (list []Package) {
	for _, p := range packages {
		if slices.ContainsFunc(p.Files, func(f string) bool { return taken[f] }) {
			list = append(list, p)
		}
	}
	return list
}
