package bumpless

import (
	"cmp"
	"encoding"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/token"
	"path"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
)

// This file generates the OpenAPI description. Package openapi/conformance checks it against real responses.

type object = map[string]any

const apiIntroduction = "Every request is a POST with a JSON body, sent to `api_port` of any host over mutual TLS 1.3. " +
	"The client certificate names the user and the role; `bumpless pki issue` creates one. " +
	"A request with an unknown field is refused. A later release may add fields and enumerated values to a " +
	"response.\n\n" +
	"`x-effect` is the effect of every request to an endpoint, and `x-roles` lists the roles that have this effect. " +
	"A field of a request can add an effect, which its own `x-effect` names. " +
	"`x-gated` marks a request that is refused unless the partner of each affected guest is able to trip."

// describeAPI returns the OpenAPI description of the routes that users may call.
func describeAPI(t *testing.T) string {
	d := describer{t: t, types: map[string]reflect.Type{}, sources: map[string]*source{}, schemas: object{},
		inRequest: map[reflect.Type]bool{}, inResponse: map[reflect.Type]bool{}, effects: map[reflect.Type]*api.Route{}}
	routes := slices.DeleteFunc(api.Routes(), func(r *api.Route) bool { return r.Effect == api.EffectInternal })
	reach(reflect.TypeFor[api.Refusal](), d.inResponse)
	for _, r := range routes {
		_, request, response := r.Shape()
		reach(request, d.inRequest)
		reach(response, d.inResponse)
		if r.Effect != api.EffectRead {
			d.effects[request] = r
		}
	}
	paths := object{}
	for _, r := range routes {
		paths["/v1/"+r.Name] = object{"post": d.operation(r)}
	}
	failures := object{}
	for _, f := range apiFailures {
		failures[f.name] = object{"description": f.meaning, "content": d.content(reflect.TypeFor[api.Refusal]())}
	}
	var out strings.Builder
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", " ")
	if err := encoder.Encode(object{
		"openapi": "3.1.0",
		"info":    object{"title": "Bumpless", "version": "1", "description": apiIntroduction},
		"servers": []object{{"url": "https://{host}:{port}", "variables": object{
			"host": object{"default": "host-a", "description": "The name of a host, as in its certificate."},
			"port": object{"default": strconv.Itoa(defaultAPIPort(t)), "description": "The host's `api_port`."},
		}}},
		"security": []object{{"certificate": []string{}}},
		"paths":    paths,
		"components": object{
			"schemas": d.schemas, "responses": failures,
			"securitySchemes": object{"certificate": object{"type": "mutualTLS"}},
		},
	}); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func defaultAPIPort(t *testing.T) int {
	site, err := config.Parse("site.yaml", []byte("version: 1\nsite: s\nhosts: [{name: a, role: server, "+
		"lan_a: 10.0.0.1, memory_for_guests_mib: 64, bus_bridge: br, watchdog: {kind: device}}]\n"))
	if err != nil {
		t.Fatal(err)
	}
	return site.Local().Peers[0].APIPort
}

var apiFailures = []struct{ status, name, meaning string }{
	{"400", "Malformed", "The request is not valid JSON, has an unknown field, or is too long."},
	{"403", "Denied", "The certificate is revoked or outside its dates, or its role lacks an effect of the request."},
	{"409", "Refused", "The request was refused, and nothing was changed. `bumpless help refusals` lists the codes."},
	{"500", "Failed", "The request failed. The code is `failed`."},
}

// describer converts Go types to JSON schemas by the rules of encoding/json.
type describer struct {
	t       *testing.T
	schemas object                  // by name
	types   map[string]reflect.Type // by the name of the schema
	sources map[string]*source      // by import path
	effects map[reflect.Type]*api.Route

	inRequest, inResponse map[reflect.Type]bool
}

func (d *describer) operation(r *api.Route) object {
	kind, request, response := r.Shape()
	responses := object{}
	for _, f := range apiFailures {
		responses[f.status] = object{"$ref": "#/components/responses/" + f.name}
	}
	tag, _, _ := strings.Cut(r.Name, "/")
	op := object{
		"operationId": strings.NewReplacer("/", "_", "-", "_").Replace(r.Name),
		"summary":     r.Summary,
		"tags":        []string{tag},
		"x-effect":    r.Effect,
		"x-roles":     r.Roles[:len(r.Roles)-len(r.Hosts)],
		"requestBody": object{"required": true, "content": d.content(request)},
		"responses":   responses,
	}
	if r.Gated {
		op["x-gated"] = true
	}
	switch kind {
	case api.KindEndpoint:
		responses["200"] = object{"description": "The request succeeded.", "content": d.content(response)}
	case api.KindWatch:
		responses["200"] = object{
			"description": "A sequence of JSON objects, one on each line. The schema describes one object. " +
				"The last object has `end` or `error`; otherwise the connection was lost.",
			"content": object{"application/jsonl": object{"schema": object{
				"type": "object", "minProperties": 1, "maxProperties": 1,
				"properties": object{
					"line":  d.schema(response, true),
					"error": d.schema(reflect.TypeFor[api.Refusal](), false),
					"end":   object{"type": "boolean"},
				},
			}}},
		}
	case api.KindStream:
		header := func(name, value string) object {
			return object{"name": name, "in": "header", "required": true,
				"schema": object{"type": "string", "enum": []string{value}}}
		}
		op["parameters"] = []object{header("Connection", "Upgrade"), header("Upgrade", "bumpless-stream")}
		responses["101"] = object{"description": "The connection now carries a byte stream in both directions."}
	}
	return op
}

func (d *describer) content(typ reflect.Type) object {
	return object{"application/json": object{"schema": d.schema(typ, true)}}
}

// reach adds typ and every type that its JSON form contains to seen.
func reach(typ reflect.Type, seen map[reflect.Type]bool) {
	if seen[typ] {
		return
	}
	seen[typ] = true
	switch typ.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		reach(typ.Elem(), seen)
	case reflect.Struct:
		for _, f := range jsonFields(typ) {
			reach(f.Type, seen)
		}
	}
}

// jsonField is a field of a struct as encoding/json treats it.
type jsonField struct {
	reflect.StructField
	owner    reflect.Type
	key      string
	optional bool
}

// jsonFields returns the fields of a struct, and the fields that it gets from embedded structs.
func jsonFields(typ reflect.Type) (fields []jsonField) {
	var promoted []jsonField
	for f := range typ.Fields() {
		key, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		inner, pointer := f.Type, f.Type.Kind() == reflect.Pointer
		if pointer {
			inner = inner.Elem()
		}
		switch {
		case f.Anonymous && key == "" && inner.Kind() == reflect.Struct:
			for _, p := range jsonFields(inner) {
				p.optional = p.optional || pointer
				promoted = append(promoted, p)
			}
		case f.IsExported() && key != "-":
			optional := strings.Contains(options, "omitzero") ||
				strings.Contains(options, "omitempty") && f.Type.Kind() != reflect.Struct
			fields = append(fields, jsonField{f, typ, cmp.Or(key, f.Name), optional})
		}
	}
	for _, p := range promoted {
		if !slices.ContainsFunc(fields, func(f jsonField) bool { return f.key == p.key }) {
			fields = append(fields, p)
		}
	}
	return fields
}

// schema returns the schema of typ. nullable is false if a nil value is omitted, and so never appears as null.
func (d *describer) schema(typ reflect.Type, nullable bool) object {
	orNull := func(name string) any {
		if nullable {
			return []string{name, "null"}
		}
		return name
	}
	switch kind := typ.Kind(); {
	case kind == reflect.Pointer:
		s := d.schema(typ.Elem(), true)
		if !nullable {
			return s
		}
		if name, ok := s["type"].(string); ok {
			s["type"] = orNull(name)
			return s
		}
		return object{"anyOf": []object{s, {"type": "null"}}}
	case typ == reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}
	case kind == reflect.Interface, typ.Implements(reflect.TypeFor[json.Marshaler]()):
		return object{"type": []string{"object", "array", "string", "number", "boolean", "null"}, "items": object{}}
	case typ.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		return object{"type": "string"}
	case kind == reflect.Bool:
		return object{"type": "boolean"}
	case kind >= reflect.Int && kind <= reflect.Int64:
		return object{"type": "integer", "format": "int64"}
	case kind >= reflect.Uint && kind <= reflect.Uint64:
		return object{"type": "integer", "minimum": 0}
	case kind == reflect.Float32, kind == reflect.Float64:
		return object{"type": "number"}
	case kind == reflect.String:
		if len(d.source(typ).values[typ.Name()]) == 0 {
			return object{"type": "string"}
		}
		return d.named(typ, d.enumeration)
	case kind == reflect.Slice && typ.Elem().Kind() == reflect.Uint8:
		return object{"type": orNull("string"), "contentEncoding": "base64"}
	case kind == reflect.Slice, kind == reflect.Array:
		return object{"type": orNull("array"), "items": d.schema(typ.Elem(), true)}
	case kind == reflect.Map:
		return object{"type": orNull("object"), "additionalProperties": d.schema(typ.Elem(), true)}
	case kind == reflect.Struct && typ.Name() == "":
		return d.structure(typ)
	case kind == reflect.Struct:
		return d.named(typ, d.structure)
	}
	d.t.Fatalf("type %s has no JSON schema", typ)
	return nil
}

// named returns a reference to the schema of a named type, and builds that schema at its first use.
func (d *describer) named(typ reflect.Type, build func(reflect.Type) object) object {
	name := typ.Name()
	if pkg := path.Base(typ.PkgPath()); pkg != "api" {
		name = pkg + "." + name
	}
	if other := d.types[name]; other == nil {
		d.types[name] = typ
		s := build(typ)
		describe(s, d.source(typ).comments[typ.Name()]+fmt.Sprint(cmp.Or(s["description"], any(""))))
		d.schemas[name] = s
	} else if other != typ {
		d.t.Fatalf("two types have the name %s", name)
	}
	return object{"$ref": "#/components/schemas/" + name}
}

func describe(schema object, text string) {
	if text = strings.TrimSpace(text); text != "" {
		schema["description"] = text
	}
}

// enumeration lists the constants of a string type. It adds the empty string, which Go gives a field that is not set.
func (d *describer) enumeration(typ reflect.Type) object {
	values, meanings := []string{""}, "\n"
	for _, c := range d.source(typ).values[typ.Name()] {
		if slices.Contains(values, c.value) {
			continue
		}
		values = append(values, c.value)
		if c.comment != "" {
			meanings += fmt.Sprintf("\n- `%s`: %s", c.value, c.comment)
		}
	}
	return object{"type": "string", "enum": values, "description": meanings}
}

// structure returns the schema of a struct. A request may omit any field, but must not have an unknown field. A
// response has every field that is not optional, and may have more in a later release.
func (d *describer) structure(typ reflect.Type) object {
	properties, fields := object{}, jsonFields(typ)
	var required []string
	for _, f := range fields {
		s := d.schema(f.Type, !f.optional)
		text := d.source(f.owner).comments[f.owner.Name()+"."+f.Name]
		if first, rest, _ := strings.Cut(text, " "); first == f.Name {
			text = "`" + f.key + "` " + rest
		}
		describe(s, text)
		if r := d.effects[typ]; r != nil {
			if e := r.FieldEffect(f.owner, f.key); e != "" {
				s["x-effect"] = e
			}
		}
		properties[f.key] = s
		if !f.optional && !d.inRequest[typ] {
			required = append(required, f.key)
		}
	}
	s := object{"type": "object", "properties": properties}
	if required != nil {
		s["required"] = required
	}
	if !d.inResponse[typ] {
		s["additionalProperties"] = false
	}
	return s
}

// source holds what reflection does not reveal of a package.
type source struct {
	comments map[string]string     // by "Type" and "Type.Field"
	values   map[string][]constant // by the name of a string type
}

type constant struct{ value, comment string }

// source returns the comments and constants of the package that declares typ.
func (d *describer) source(typ reflect.Type) *source {
	if s := d.sources[typ.PkgPath()]; s != nil {
		return s
	}
	s := &source{map[string]string{}, map[string][]constant{}}
	d.sources[typ.PkgPath()] = s
	dir, ours := strings.CutPrefix(typ.PkgPath(), "bumpless/")
	if !ours {
		return s
	}
	var incomplete []string // types with a constant that is not a literal
	inspect(d.t, dir, func(n ast.Node) {
		decl, ok := n.(*ast.GenDecl)
		if !ok {
			return
		}
		for _, spec := range decl.Specs {
			switch spec := spec.(type) {
			case *ast.TypeSpec:
				s.comments[spec.Name.Name] = oneLine(cmp.Or(spec.Doc, decl.Doc))
				if structure, ok := spec.Type.(*ast.StructType); ok {
					for _, f := range structure.Fields.List {
						for _, name := range f.Names {
							s.comments[spec.Name.Name+"."+name.Name] = oneLine(f.Doc, f.Comment)
						}
					}
				}
			case *ast.ValueSpec:
				if decl.Tok != token.CONST || len(spec.Values) != 1 {
					continue
				}
				name := fmt.Sprint(spec.Type)
				if literal, ok := spec.Values[0].(*ast.BasicLit); ok && literal.Kind == token.STRING {
					value, _ := strconv.Unquote(literal.Value) // the parser has accepted the literal
					s.values[name] = append(s.values[name], constant{value, oneLine(spec.Doc, spec.Comment)})
				} else {
					incomplete = append(incomplete, name)
				}
			}
		}
	})
	for _, name := range incomplete {
		delete(s.values, name)
	}
	return s
}

func oneLine(comments ...*ast.CommentGroup) string {
	var words []string
	for _, c := range comments {
		words = append(words, strings.Fields(c.Text())...)
	}
	return strings.Join(words, " ")
}
