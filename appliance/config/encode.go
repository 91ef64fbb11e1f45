package config

import (
	"bytes"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"
)

// The Raft log stores a configuration in canonical form: fields in struct order, guests sorted by name,
// defaults written out, no comments. Two equivalent files have the same canonical form, and a later
// release with different defaults reads it the same way.

// YAML returns the site in canonical form. Parse reads it back.
func (s Site) YAML() []byte {
	guests := map[string]string{}
	for _, g := range s.Guests {
		guests[g.Name] = string(g.YAML())
	}
	return Join(s.Revision, string(s.SettingsYAML())+s.NumbersYAML(), guests)
}

// SettingsYAML returns everything but the revision, the numbers and the guests, in canonical form.
func (s Site) SettingsYAML() []byte {
	s.Revision, s.Numbers, s.Guests = 0, Numbers{}, nil
	defaults := Site{
		Hosts:  make([]Host, len(s.Hosts)),
		Drills: make([]Drill, len(s.Drills)),
		Health: Health{Thresholds: make([]Threshold, len(s.Health.Thresholds))},
	}
	defaults.defaults(func(string) bool { return false })
	return encode(explicit(reflect.ValueOf(s), reflect.ValueOf(defaults)))
}

// YAML returns the guest's definition in canonical form. ParseGuest reads it back.
func (g Guest) YAML() []byte {
	g.Streams = slices.Clone(g.Streams)
	for i, s := range g.Streams {
		if s.GOOSE != "" {
			g.Streams[i].RatePerS = 0 // applies to Sampled Values only
		}
	}
	if g.Starts() {
		g.Autostart = nil
	}
	return encode(explicit(reflect.ValueOf(g), reflect.ValueOf(Guest{})))
}

// Join builds a complete configuration file from the output of SettingsYAML and NumbersYAML, and the output of
// Guest.YAML for each guest, keyed by guest name.
func Join(revision int, settings string, guests map[string]string) []byte {
	var b bytes.Buffer
	if revision > 0 {
		fmt.Fprintf(&b, "revision: %d\n", revision)
	}
	b.WriteString(settings)
	if len(guests) > 0 {
		b.WriteString("guests:\n")
	}
	for _, name := range slices.Sorted(maps.Keys(guests)) {
		indent := "  - "
		for line := range strings.Lines(guests[name]) {
			b.WriteString(indent + line)
			indent = "    "
		}
	}
	return b.Bytes()
}

func encode(fields yaml.MapSlice) []byte {
	b, err := yaml.MarshalWithOptions(fields, yaml.IndentSequence(true))
	if err != nil {
		// This error cannot occur, because explicit returns only strings, numbers, booleans and containers of those. If
		// it does, return only a YAML comment, so that parsing the result fails.
		return fmt.Appendf(nil, "# cannot encode: %q\n", err)
	}
	return b
}

// explicit returns the fields of the struct v that are non-zero in v or in the struct defaults.
func explicit(v, defaults reflect.Value) (fields yaml.MapSlice) {
	for i := range v.NumField() {
		if value, set := explicitValue(v.Field(i), defaults.Field(i)); set {
			fields = append(fields, yaml.MapItem{Key: v.Type().Field(i).Tag.Get("yaml"), Value: value})
		}
	}
	return fields
}

func explicitValue(v, defaults reflect.Value) (value any, set bool) {
	switch v.Kind() {
	case reflect.Struct:
		fields := explicit(v, defaults)
		return fields, len(fields) > 0
	case reflect.Slice:
		list := make([]any, v.Len())
		for i := range list {
			standard := reflect.Zero(v.Type().Elem())
			if i < defaults.Len() {
				standard = defaults.Index(i)
			}
			list[i], _ = explicitValue(v.Index(i), standard)
		}
		return list, len(list) > 0
	case reflect.Map:
		return v.Interface(), v.Len() > 0
	case reflect.Pointer:
		if v.IsNil() {
			return nil, false
		}
		return v.Elem().Interface(), true
	}
	return v.Interface(), !v.IsZero() || !defaults.IsZero()
}
