// Package bumpless contains the tests that apply to the whole repository: the import rules, the vocabulary, and the
// consistency of the documentation with the code. The program is in package appliance.
package bumpless
