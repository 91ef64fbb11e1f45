package released

import (
	"encoding/json"
	"slices"
	"testing"
)

func TestLostFindsRemovedAndChangedValuesButAllowsNewKeys(t *testing.T) {
	var before, after any
	Must(t, json.Unmarshal([]byte(`{"a":1,"b":[{"c":"x","d":true}],"e":{},"f":[1]}`), &before))
	Must(t, json.Unmarshal([]byte(`{"a":2,"b":[{"c":"x","new":1}],"f":[1],"g":1}`), &after))
	got, want := slices.Sorted(slices.Values(lost("$", before, after))), []string{"$.a", "$.b[0].d", "$.e"}
	if !slices.Equal(got, want) {
		t.Errorf("lost() = %q; want %q", got, want)
	}
}

func TestFillSetsEveryField(t *testing.T) {
	type embedded struct{ E uint }
	type node struct {
		embedded
		M    map[string]*float64
		Next []node
	}
	var n node
	Fill(&n)
	const want = `{"E":1,"M":{"x":1.5},"Next":[{"E":0,"M":null,"Next":null}]}`
	if got, err := json.Marshal(n); string(got) != want || err != nil {
		t.Errorf("Fill gives %s, %v; want %s", got, err, want)
	}
}
