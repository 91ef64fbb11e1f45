package stationbus

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"bumpless/appliance/config"
	"bumpless/appliance/host/input"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/scl"
)

// samplesPerPeriod converts a stream's rate_per_s to the network frequency, for SCL files that count
// samples per period: 4000 means 50 Hz, 4800 means 60 Hz.
const samplesPerPeriod = 80

// ExpandSCD returns g with each stream that refers to an SCL file replaced by the streams that its IED
// publishes (IEC 61850-6). Relative paths start at dir. The cluster stores only expanded streams.
func ExpandSCD(g config.Guest, files input.Files, dir string) (config.Guest, error) {
	var streams []config.Stream
	for i, s := range g.Streams {
		if s.SCD == "" {
			streams = append(streams, s)
			continue
		}
		if !filepath.IsAbs(s.SCD) {
			s.SCD = filepath.Join(dir, s.SCD)
		}
		list, err := published(files, s)
		if err != nil {
			return g, fmt.Errorf("guest %s, streams[%d]: %w", g.Name, i, err)
		}
		streams = append(streams, list...)
	}
	g.Streams = streams
	return g, nil
}

// published reads the streams of ref.IED from the file ref.SCD. The other fields of ref are defaults.
func published(files input.Files, ref config.Stream) (streams []config.Stream, err error) {
	f, err := files.Open(ref.SCD)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	blocks, err := scl.Published(f, ref.IED)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", ref.SCD, err)
	}
	if blocks = inUse(blocks); len(blocks) == 0 {
		return nil, fmt.Errorf("%s: IED %s publishes no GOOSE and no Sampled Values", ref.SCD, ref.IED)
	}
	for _, b := range blocks {
		s := config.Stream{OfPartner: ref.OfPartner, RatePerS: ref.RatePerS}
		if b.Address != nil {
			s.Address = b.Address.MAC.String()
		}
		if b.Kind == scl.SV {
			s.SV, s.RatePerS = b.ID, cmp.Or(b.RatePerS(ref.RatePerS/samplesPerPeriod), ref.RatePerS)
		} else {
			s.GOOSE, s.ConfRev, s.MaxTimeMs = b.Ref, int(b.ConfRev), cmp.Or(int(b.MaxTime.Milliseconds()),
				ref.MaxTimeMs)
		}
		streams = append(streams, s)
	}
	return streams, nil
}

// inUse removes the unused control blocks that engineering tools create. A block is unused if it has no data set, or
// if it has no address while other blocks of the IED do.
func inUse(blocks []scl.Stream) []scl.Stream {
	addressed := slices.ContainsFunc(blocks, func(b scl.Stream) bool { return b.Address != nil })
	return slices.DeleteFunc(blocks, func(b scl.Stream) bool { return b.DatSet == "" || addressed && b.Address == nil })
}

// FindIED returns the name of the guest's IED in an SCL file. That is the IED with one of the guest's MAC addresses,
// or otherwise the IED with the guest's name, ignoring case, - and _.
func FindIED(files input.Files, path string, g config.Guest) (string, error) {
	f, err := files.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	all, err := scl.IEDs(f)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	plain := strings.NewReplacer("-", "", "_", "").Replace
	var names, byMAC, byName []string
	for _, ied := range all {
		names = append(names, ied.Name)
		if slices.ContainsFunc(g.Addresses(), func(a ether.Addr) bool { return slices.Contains(ied.MACs, a) }) {
			byMAC = append(byMAC, ied.Name)
		}
		if strings.EqualFold(plain(ied.Name), plain(g.Name)) {
			byName = append(byName, ied.Name)
		}
	}
	found := byMAC
	if len(found) == 0 {
		found = byName
	}
	switch len(found) {
	case 0:
		return "", fmt.Errorf("%s has no IED with the name or a MAC address of guest %s; it has %.300s", path, g.Name,
			cmp.Or(strings.Join(names, ", "), "none"))
	case 1:
		return found[0], nil
	}
	return "", fmt.Errorf("%s: the IEDs %.300s all match guest %s", path, strings.Join(found, ", "), g.Name)
}
