package config

import (
	"fmt"
	"maps"
	"reflect"
	"strings"
	"testing"
)

func withGuests(names ...string) (s Site) {
	for _, name := range names {
		s.Guests = append(s.Guests, Guest{Name: name, Streams: []Stream{{GOOSE: "LD/LLN0$GO$trip"}}})
	}
	return s
}

func TestNumbersNeverShift(t *testing.T) {
	var site Site
	for _, step := range []struct {
		guests string
		want   map[string]int
	}{
		{"m b", map[string]int{"b": 1, "m": 2}},
		{"a b m", map[string]int{"b": 1, "m": 2, "a": 3}},
		{"m", map[string]int{"b": 1, "m": 2, "a": 3}},
		{"c m", map[string]int{"b": 1, "m": 2, "a": 3, "c": 4}},
		{"b c m", map[string]int{"b": 1, "m": 2, "a": 3, "c": 4}},
	} {
		next := withGuests(strings.Fields(step.guests)...)
		if changes := DiffNumbers(site, next); changes != nil {
			t.Errorf("guests %s: DiffNumbers() = %v; want none", step.guests, changes)
		}
		site = next.Numbered(site)
		if !maps.Equal(site.Numbers.Guests, step.want) || site.Numbers.Stream("m", "goose", "LD/LLN0$GO$trip") != 2 {
			t.Fatalf("guests %s: numbers = %v; want %v", step.guests, site.Numbers, step.want)
		}
	}
}

func TestDroppedNumbersAreNotReused(t *testing.T) {
	var site Site
	for i := 1; i < 3*maxRetired; i++ {
		name := fmt.Sprint("g", i)
		site = withGuests(name).Numbered(withGuests().Numbered(site))
		if got := site.Numbers.Guests; got[name] != i || len(got) > maxRetired+1 {
			t.Fatalf("guest %s has number %d, among %d entries", name, got[name], len(got))
		}
	}
}

// A backup is restored to a new site, which has numbered the same guests differently.
func TestNumbersOfAFileWin(t *testing.T) {
	fresh, saved := withGuests("a", "b").Numbered(Site{}), withGuests("a", "b")
	saved.Numbers.Guests = map[string]int{"b": 1, "a": 2, "gone": 7}
	const want = "[~ numbers.guests.b: 2 -> 1 ~ numbers.guests.a: 1 -> 2 + numbers.guests.gone: 7]"
	if got := fmt.Sprint(DiffNumbers(fresh, saved)); got != want {
		t.Errorf("DiffNumbers() = %s; want %s", got, want)
	}
	if n := withGuests("new").Numbered(saved.Numbered(fresh)).Numbers.Guests["new"]; n != 8 {
		t.Errorf("the next guest has number %d; want 8", n)
	}
}

func TestNumbersSurviveTheCanonicalForm(t *testing.T) {
	site, err := Parse("full", []byte(full))
	if err != nil {
		t.Fatal(err)
	}
	site.Numbers.Guests = map[string]int{"123": 5, "true": 6}
	site.Numbers.Streams = map[string]int{`g sv "a": #ü\`: 9}
	site = site.Numbered(Site{})
	if again, err := Parse("canonical", site.YAML()); err != nil || !reflect.DeepEqual(again.Numbers, site.Numbers) {
		t.Errorf("numbers = %v, %v; want %v", again.Numbers, err, site.Numbers)
	}
	site.Numbers.Guests["twin"] = 5
	if _, err := Parse("canonical", site.YAML()); err == nil || !strings.Contains(err.Error(), "numbers.guests.twin") {
		t.Errorf("Parse() = %v; want an error for a number that two guests have", err)
	}
}
