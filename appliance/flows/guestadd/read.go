package guestadd

import (
	"cmp"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/host/input"
	"bumpless/appliance/stationbus"
	"bumpless/appliance/vm/importer"
)

// DefaultBudgetMs is the downtime budget of an imported guest whose file sets none.
const DefaultBudgetMs = 300

// MaxSourceBytes is the maximum size of a Source. The libvirt XML of a large guest has 20 KiB.
const MaxSourceBytes = 256 << 10

// Source is a file that defines guests.
type Source struct {
	Name string // its path; the files that it names are searched next to it
	Text []byte
}

// ReadSource reads the file with the given path from r.
func ReadSource(path string, r io.Reader) (Source, error) {
	text, err := io.ReadAll(io.LimitReader(r, MaxSourceBytes+1))
	if err == nil && len(text) > MaxSourceBytes {
		err = api.Misuse("%s has more than %d bytes", path, MaxSourceBytes)
	}
	return Source{path, text}, err
}

// Import holds the options of an import. Each corresponds to a flag of `guest add`.
type Import struct {
	// Files holds the disk images and the SCL file.
	Files input.Files
	// OnHost is true if Files is the file system of a host of the site.
	OnHost bool
	// BudgetMs is the budget of imported guests. It also applies to native definitions if BudgetSet is true.
	BudgetMs  int
	BudgetSet bool
	// Networks, Disks and PreferredHost are as in importer.Options.
	Networks      map[string]string
	Disks         string
	PreferredHost string
	// Group makes the guests partners in this redundancy group.
	Group string
	// SCD is the path of an SCL file, or "". IEDs maps guests to their IEDs in it, where those cannot be found by name.
	SCD  string
	IEDs map[string]string
	// Set lists fields of each guest's definition as FIELD=VALUE, with the value in YAML.
	Set []string
}

// Read returns the guests that the sources define, with the options applied. It validates each guest against the site
// and the guests before it.
func (f Import) Read(site config.Site, sources []Source) (all []importer.Imported, err error) {
	if !slices.Contains([]string{"", config.DiskShared, config.DiskLocal}, f.Disks) {
		return nil, api.Misuse("guest add: --disks %.40q: want shared or local", f.Disks)
	}
	for _, from := range sources {
		one, err := f.read(from, site)
		if err != nil {
			return nil, err
		}
		all = append(all, one)
	}
	if err := f.addStreams(all); err != nil {
		return nil, err
	}
	for n := range all {
		m := &all[n]
		if err := f.applySettings(site, m); err != nil {
			return nil, err
		}
		g := m.Guest
		g.Disks = slices.Clone(g.Disks)
		for _, c := range m.Copies { // two guests may be made from one image
			g.Disks[c.Disk].Path = fmt.Sprintf("/%s/%d", g.Name, c.Disk)
		}
		if g, err = site.ParseGuest("guest "+g.Name, g.YAML(), site.Guests); err != nil {
			return nil, api.Refusef("malformed", "guest %s is not valid for this site:\n%v", m.Guest.Name,
				config.WithoutPositions(err))
		}
		site = site.WithGuest(g)
	}
	return all, nil
}

// read returns the guest that one file defines. It converts libvirt files.
func (f Import) read(from Source, site config.Site) (one importer.Imported, err error) {
	folder, err := filepath.Abs(filepath.Dir(from.Name))
	if err != nil {
		return one, err
	}
	if !importer.IsForeign(from.Text) {
		text, err := f.complete(from)
		if err != nil {
			return one, err
		}
		g, err := site.ParseGuest(from.Name, []byte(text), site.Guests)
		if err == nil {
			g, err = stationbus.ExpandSCD(g, f.Files, folder)
		}
		if err != nil {
			return one, api.Refusef("malformed", "%v", err)
		}
		return importer.Imported{Guest: g}, nil
	}
	one, err = importer.Import(from.Text, importer.Options{
		Site:          site,
		BudgetMs:      f.BudgetMs,
		Networks:      f.Networks,
		Disks:         f.Disks,
		PreferredHost: f.PreferredHost,
		Folder:        folder,
		OnServer:      f.OnHost,
		Files:         f.Files,
		Publishes:     func(guest string) bool { return f.SCD != "" && f.IEDs[guest] != noIED },
	})
	if err != nil {
		return one, api.Refusef("malformed", "%s cannot be imported:\n%v", from.Name, err)
	}
	one.Guest.RedundancyGroup = f.Group
	return one, nil
}

// noIED is the value of --ied for a guest that publishes no streams.
const noIED = "none"

// addStreams gives each guest the streams of its IED in the file of --scd.
func (f Import) addStreams(guests []importer.Imported) error {
	for name := range f.IEDs {
		if f.SCD == "" {
			return api.Misuse("guest add: --ied needs --scd")
		}
		if !slices.ContainsFunc(guests, func(m importer.Imported) bool { return m.Guest.Name == name }) {
			return api.Misuse("guest add: --ied: the files define no guest named %.60q", name)
		}
	}
	if f.SCD == "" {
		return nil
	}
	owners := map[string]string{} // guests, by their IEDs
	for n := range guests {
		m := &guests[n]
		ied, err := f.IEDs[m.Guest.Name], error(nil)
		if ied == noIED {
			continue
		}
		if ied == "" {
			if ied, err = stationbus.FindIED(f.Files, f.SCD, m.Guest); err != nil {
				return api.Refusef("malformed", "%v; pass --ied %[2]s=IED, or --ied %[2]s=none", err, m.Guest.Name)
			}
		}
		if other, taken := owners[ied]; taken {
			return api.Refusef("malformed", "guests %s and %s both match IED %s: pass --ied GUEST=IED", other,
				m.Guest.Name, ied)
		}
		owners[ied] = m.Guest.Name
		before := len(m.Guest.Streams)
		m.Guest.Streams = append(m.Guest.Streams, config.Stream{SCD: f.SCD, IED: ied, RatePerS: config.DefaultRatePerS})
		if m.Guest, err = stationbus.ExpandSCD(m.Guest, f.Files, "."); err != nil {
			return api.Refusef("malformed", "%v", err)
		}
		for _, s := range m.Guest.Streams[before:] {
			text := fmt.Sprintf("%s of IED %s is supervised", cmp.Or(s.GOOSE, s.SV), ied)
			m.Notes = append(m.Notes, importer.Note{Element: "stream", Text: text})
		}
	}
	return nil
}

// complete adds the values of the flags to a native definition. It rejects the flags that apply only to imports.
func (f Import) complete(from Source) (text string, err error) {
	for i, name := range []string{"network", "disks"} {
		if []bool{len(f.Networks) > 0, f.Disks != ""}[i] {
			return "", api.Misuse("guest add: --%s is for files of libvirt; "+
				"%s is a guest definition, so set the value in that file", name, from.Name)
		}
	}
	text, budget := string(from.Text), ""
	if f.BudgetSet {
		budget = strconv.Itoa(f.BudgetMs)
	}
	for _, one := range []struct{ flag, field, value string }{
		{"budget-ms", "budget_ms", budget},
		{"preferred-host", "preferred_host", f.PreferredHost},
		{"group", "redundancy_group", f.Group},
	} {
		if one.value == "" {
			continue
		}
		if text, err = importer.AddField(text, one.field, one.value); err != nil {
			return "", api.Misuse("guest add: --%s: %s: %v", one.flag, from.Name, err)
		}
	}
	return text, nil
}
