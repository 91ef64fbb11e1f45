// Package output formats the results of commands: text and tables for users, live progress lines, and the objects of
// --json. All output goes through a Screen.
package output
