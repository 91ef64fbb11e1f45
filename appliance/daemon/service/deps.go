package service

import (
	"fmt"
	"reflect"
)

// Require returns deps, a struct with the dependencies of a part. It panics if a field has its zero value,
// so that a forgotten dependency stops the daemon when it is built, not when the field is first used.
// Fields with the tag `dep:"optional"` are exempt.
func Require[T any](deps T) T {
	v := reflect.ValueOf(deps)
	for i := range v.NumField() {
		if v.Field(i).IsZero() && v.Type().Field(i).Tag.Get("dep") != "optional" {
			panic(fmt.Sprintf("%T.%s is not set", deps, v.Type().Field(i).Name))
		}
	}
	return deps
}
