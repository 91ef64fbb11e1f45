package config

import (
	_ "embed"
)

// Example is a valid site file with explanatory comments.
//
//go:embed example.yaml
var Example []byte
