// Package released tests that this version reads the formats of every release.
//
// The folder testdata/VERSION/FORMAT has files that the release VERSION has written. `make fixtures` writes the folder
// of a new release. Never change the folder of a published release: if its test fails, hosts that run that release
// cannot be updated.
//
// A format's test is named TestReleasedFormat*, and calls Check. It is in this package unless it needs unexported
// names.
package released

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"bumpless/appliance/testbed/repo"
)

// Check calls read with a copy of each release's fixtures of a format. Under `make fixtures`, it first calls write with
// the empty folder of the new release.
func Check(t *testing.T, format string, write, read func(t *testing.T, dir string)) {
	t.Helper()
	root := repo.Path("appliance/testbed/released/testdata")
	if version := os.Getenv("WRITE_FIXTURES"); version != "" {
		dir := filepath.Join(root, version, format)
		Must(t, errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o755)))
		write(t, dir)
	}
	dirs, err := filepath.Glob(filepath.Join(root, "*", format))
	if err != nil || len(dirs) == 0 {
		t.Fatalf("no release has fixtures of the format %s: run `make fixtures`", format)
	}
	for _, dir := range dirs {
		t.Run(filepath.Base(filepath.Dir(dir)), func(t *testing.T) {
			scratch := t.TempDir()
			Must(t, os.CopyFS(scratch, os.DirFS(dir)))
			read(t, scratch)
		})
	}
}

// Must ends the test if err is not nil.
func Must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// WriteFile writes a fixture.
func WriteFile(t *testing.T, dir, name string, content []byte) {
	t.Helper()
	Must(t, os.WriteFile(filepath.Join(dir, name), content, 0o644))
}

// ReadFile reads a fixture.
func ReadFile(t *testing.T, dir, name string) []byte {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, name))
	Must(t, err)
	return b
}

// Fill sets every exported field of the value that p points to, so that its JSON has every key of the format. Each
// slice and map gets one element. A type with its own encoding keeps its zero value.
func Fill(p any) { fill(reflect.ValueOf(p).Elem(), map[reflect.Type]bool{}) }

// fill does not enter a type of the set enclosing again, so that it ends for a recursive type.
func fill(v reflect.Value, enclosing map[reflect.Type]bool) {
	if !v.CanAddr() || enclosing[v.Type()] || !v.CanSet() && v.Kind() != reflect.Struct {
		return
	}
	enclosing[v.Type()] = true
	defer delete(enclosing, v.Type())
	if v.CanInterface() {
		switch p := v.Addr().Interface().(type) {
		case *json.RawMessage:
			*p = []byte(`{"x":1}`)
			return
		case json.Unmarshaler, encoding.TextUnmarshaler:
			return
		}
	}
	element := func(t reflect.Type) reflect.Value {
		e := reflect.New(t).Elem()
		fill(e, enclosing)
		return e
	}
	switch kind := v.Kind(); {
	case kind == reflect.Struct:
		for i := range v.NumField() {
			fill(v.Field(i), enclosing)
		}
	case kind == reflect.Pointer:
		v.Set(element(v.Type().Elem()).Addr())
	case kind == reflect.Slice:
		v.Set(reflect.Append(v, element(v.Type().Elem())))
	case kind == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(element(v.Type().Key()), element(v.Type().Elem()))
	case kind == reflect.String:
		v.SetString("x")
	case kind == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(1)
	case v.CanUint():
		v.SetUint(1)
	case v.CanFloat():
		v.SetFloat(1.5)
	}
}

// Kept fails the test unless decoded, which this version has read from the JSON old, still has every value of old.
// So it finds a key that was renamed or removed, which a decoder ignores.
func Kept(t *testing.T, what string, old []byte, decoded any) {
	t.Helper()
	now, err := json.Marshal(decoded)
	Must(t, err)
	var before, after any
	Must(t, errors.Join(json.NewDecoder(bytes.NewReader(old)).Decode(&before), json.Unmarshal(now, &after)))
	for _, path := range lost(what, before, after) {
		t.Errorf("this version loses %s; if the release is not published yet, run `make fixtures`", path)
	}
}

// lost returns the paths of the values of original that decoded lacks.
func lost(path string, original, decoded any) (paths []string) {
	object, isObject := original.(map[string]any)
	list, isList := original.([]any)
	newObject, _ := decoded.(map[string]any)
	newList, _ := decoded.([]any)
	switch {
	case isObject && newObject != nil:
		for key, value := range object {
			paths = append(paths, lost(path+"."+key, value, newObject[key])...)
		}
	case isList && newList != nil && len(list) == len(newList):
		for i, value := range list {
			paths = append(paths, lost(fmt.Sprintf("%s[%d]", path, i), value, newList[i])...)
		}
	case !reflect.DeepEqual(original, decoded):
		paths = []string{path}
	}
	return paths
}
