package api

import (
	"context"
	"reflect"
)

// HandleEverything gives each route a handler that responds with the JSON form of its caller.
func (m *Mux) HandleEverything() {
	for _, r := range Routes() {
		m.handlers[r] = handler{route: r, call: func(_ context.Context, by Caller, _ []byte) ([]byte, error) {
			return r.encode(by)
		}}
	}
}

// HasField reports whether the route's request has a field with that JSON name.
func (r *Route) HasField(name string) (has bool) {
	if r.request.Kind() == reflect.Struct {
		visitFields(reflect.New(r.request).Elem(), func(_ reflect.Type, n string, _ reflect.Value) {
			has = has || n == name
		})
	}
	return has
}
