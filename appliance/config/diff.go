package config

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// Change is one difference between two configurations.
type Change struct {
	// Field is the path of the field. List items are named by their name if they have one, otherwise by
	// their index: guests[main1].disks[0].path.
	Field string `json:"field"`
	// Old and New are the values as text; "" if the field is not set. Password hashes are replaced by
	// Redacted.
	Old string `json:"old,omitempty"`
	New string `json:"new,omitempty"`
}

// String returns the change as one line, which starts with "+" (added), "-" (removed) or "~" (changed).
func (c Change) String() string {
	switch {
	case c.Old == "":
		return fmt.Sprintf("+ %s: %s", c.Field, c.New)
	case c.New == "":
		return fmt.Sprintf("- %s: %s", c.Field, c.Old)
	}
	return fmt.Sprintf("~ %s: %s -> %s", c.Field, c.Old, c.New)
}

// Redacted replaces a password hash for callers that may not read it. It has the form of a hash, so that
// the configuration still parses, but no password matches it and the cluster refuses to store it.
var Redacted = fmt.Sprintf("%s:%d:%s:%s",
	hashScheme, hashRounds, "redacted"+strings.Repeat("A", 14), strings.Repeat("A", 43))

// Redact returns the site without its password hashes.
func (s Site) Redact() Site {
	s.Users = slices.Clone(s.Users)
	for i := range s.Users {
		s.Users[i].Password = Redacted
	}
	return s
}

// Unredact returns the site with each Redacted password replaced by the hash that the same user has in old.
func (s Site) Unredact(old Site) Site {
	s.Users = slices.Clone(s.Users)
	for i, u := range s.Users {
		if was, known := old.User(u.Name); known && u.Password == Redacted {
			s.Users[i].Password = was.Password
		}
	}
	return s
}

// Diff returns the differences between two configurations, sorted by field. It ignores the revision, and the
// numbers, which DiffNumbers compares.
func Diff(from, to Site) []Change {
	changes := []Change{}
	from.Revision, to.Revision, from.Numbers, to.Numbers = 0, 0, Numbers{}, Numbers{}
	before, after := map[string]string{}, map[string]string{}
	flatten(reflect.ValueOf(from), "", before)
	flatten(reflect.ValueOf(to), "", after)
	all := maps.Clone(before)
	maps.Copy(all, after)
	for _, field := range slices.Sorted(maps.Keys(all)) {
		c := Change{Field: field, Old: before[field], New: after[field]}
		if c.Old == c.New || (c.Old == "" || c.New == "") && (all[field] == "0" || all[field] == "false") {
			continue // equal, or an unset field of an item that is added or removed
		}
		if strings.HasSuffix(field, "].password") || strings.HasSuffix(field, "].signature") {
			c.Old, c.New = hide(c.Old), hide(c.New)
		}
		changes = append(changes, c)
	}
	return changes
}

func hide(secret string) string {
	if secret == "" {
		return ""
	}
	return "(hidden)"
}

// flatten stores each scalar below v in fields, by its path.
func flatten(v reflect.Value, path string, fields map[string]string) {
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			flatten(v.Field(i), strings.TrimPrefix(path+"."+v.Type().Field(i).Tag.Get("yaml"), "."), fields)
		}
	case reflect.Map:
		for key, value := range v.Seq2() {
			flatten(value, path+"."+key.String(), fields)
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() != reflect.Struct && v.Len() > 0 {
			fields[path] = fmt.Sprint(v)
			return
		}
		for i := range v.Len() {
			item := strconv.Itoa(i)
			if name := v.Index(i).FieldByName("Name"); name.IsValid() {
				item = name.String()
			}
			flatten(v.Index(i), path+"["+item+"]", fields)
		}
	case reflect.Pointer:
		// An optional field that is set differs from an unset one, except that autostart is true by default.
		switch {
		case v.IsNil():
		case v.Elem().IsZero():
			fields[path] = "no"
		case !strings.HasSuffix(path, ".autostart"):
			fields[path] = "yes"
		}
	default:
		fields[path] = fmt.Sprint(v)
	}
}

// SameHardware reports whether the guest definitions g and other describe the same virtual machine. They may differ in
// fields that do not affect the running instance, such as the monitored streams and the downtime budget.
func (g Guest) SameHardware(other Guest) bool {
	hardware := func(g Guest) string {
		g.Streams, g.BudgetMs, g.RedundancyGroup, g.Failover, g.PreferredHost, g.Autostart = nil, 0, "", "", "", nil
		g.BootTimeoutS, g.RestartWhenSilentMs, g.SourceMACs, g.MaxFramesPerS, g.Standby = 0, 0, nil, 0, ""
		// only the presence of the heartbeat port affects the virtual hardware, not the cycle time
		g.HeartbeatMs = min(g.HeartbeatMs, 1)
		g.Disks = slices.Clone(g.Disks)
		for i := range g.Disks {
			g.Disks[i].Replicate = nil
		}
		return string(g.YAML())
	}
	return hardware(g) == hardware(other)
}
