// Package openapi holds the OpenAPI 3.1 description of the requests that users may send.
//
// `make docs` generates openapi.json from the declarations and comments of package api. Do not edit the file. After a
// merge conflict, take either side and run `make docs`.
package openapi

import _ "embed"

// Description is the OpenAPI document in JSON.
//
//go:embed openapi.json
var Description string
