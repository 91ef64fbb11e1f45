package control

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/ha/replicated"
)

func siteToChange() config.Site {
	return config.Site{
		Hosts: []config.Host{{Name: "a"}},
		Users: []config.User{{Name: "olga"}},
		Guests: []config.Guest{{
			Name: "g", MemoryMiB: 256, VCPUs: 2, CPUs: config.CPUsShared,
			Disks: []config.Disk{{SizeMiB: 10}}, Ports: []config.Port{{}}, Streams: []config.Stream{{}},
			OEMStrings: []string{"a b"},
		}},
	}
}

// eachField calls visit with the path and the value of each field below v that is not a struct or a list of structs.
func eachField(v reflect.Value, path string, visit func(string, reflect.Value)) {
	switch {
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() {
				eachField(v.Field(i), path+"."+f.Name, visit)
			}
		}
	case v.Kind() == reflect.Slice && v.Len() > 0 && v.Index(0).Kind() == reflect.Struct:
		eachField(v.Index(0), path, visit)
	default:
		visit(path, v)
	}
}

// change gives v another value. It makes a number larger.
func change(v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		v.SetString(v.String() + "x")
	case reflect.Bool:
		v.SetBool(!v.Bool())
	case reflect.Int, reflect.Int64:
		v.SetInt(v.Int() + 1)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	case reflect.Slice:
		v.Set(reflect.Append(v, reflect.Zero(v.Type().Elem())))
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf("x"), reflect.Zero(v.Type().Elem()))
	default:
		v.Set(reflect.ValueOf(1).Convert(v.Type()))
	}
}

// The test changes every field of the configuration in turn, including the fields that are added later.
func TestOnlyListedFieldsCanBeChangedWithoutAnEngineer(t *testing.T) {
	want := map[string][]string{
		api.Operator: {".Guests.MemoryMiB", ".Guests.VCPUs", ".Guests.PreferredHost", ".Guests.Autostart",
			".Guests.Disks.SizeMiB"},
		api.SecurityAdmin: {".Access.Notice", ".Access.IdleTimeoutS"},
		api.Viewer:        nil,
	}
	var fields []string
	eachField(reflect.ValueOf(siteToChange()), "", func(path string, _ reflect.Value) { fields = append(fields, path) })
	for _, field := range slices.DeleteFunc(fields, func(f string) bool { return f == ".Revision" }) {
		next := siteToChange()
		eachField(reflect.ValueOf(&next).Elem(), "", func(path string, v reflect.Value) {
			if path == field {
				change(v)
			}
		})
		for role, allowed := range want {
			err := authoriseChange(api.Caller{Role: role}, replicated.State{}, siteToChange(), next)
			if (err == nil) != slices.Contains(allowed, field) {
				t.Errorf("%s changes %s: authoriseChange() = %v", role, field, err)
			}
		}
		if err := authoriseChange(api.Caller{Role: api.Engineer}, replicated.State{}, siteToChange(), next); err != nil {
			t.Errorf("ENGINEER changes %s: authoriseChange() = %v; want nil", field, err)
		}
	}
}

func TestAnAllowedChangeHidesNoOther(t *testing.T) {
	state := replicated.State{
		Hosts:  map[string]replicated.Host{"a": {Role: replicated.Server}},
		Guests: map[string]replicated.Guest{"g": {Owner: "a"}},
	}
	added := config.Guest{Name: "h"}
	h := state.Hosts["a"]
	h.MemoryMiB = 1024
	state.Hosts["a"] = h
	for want, edit := range map[string]func(*config.Site, *config.Guest){
		"guests[g].memory_mib needs": func(_ *config.Site, g *config.Guest) { g.MemoryMiB = 2048 },
		"(effect guest-system)":      func(_ *config.Site, g *config.Guest) { g.MemoryMiB = 16 },
		"guests[g].vcpus needs":      func(_ *config.Site, g *config.Guest) { g.VCPUs = 1 },
		"(effect unprotect)":         func(_ *config.Site, g *config.Guest) { g.BudgetMs = 600_000 },
		"(effect host-files)":        func(_ *config.Site, g *config.Guest) { g.Disks[0].Path = "/etc/shadow" },
		"changing guests[g].":        func(s *config.Site, _ *config.Guest) { s.Guests = nil },
		"changing guests[h].":        func(s *config.Site, _ *config.Guest) { s.Guests = append(s.Guests, added) },
		"this change of the":         func(_ *config.Site, g *config.Guest) { g.Cmdline = "0" },
		"configuration needs":        func(_ *config.Site, g *config.Guest) { g.OEMStrings = []string{"a", "b"} },
	} {
		next := siteToChange()
		next.Guests[0].PreferredHost = "a"
		edit(&next, &next.Guests[0])
		err := authoriseChange(api.Caller{Name: "olga", Role: api.Operator}, state, siteToChange(), next)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("authoriseChange() = %v; want a refusal with %q", err, want)
		}
	}
}
