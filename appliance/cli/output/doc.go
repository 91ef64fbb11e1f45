// Package output prints what commands answer: text and tables for people, progress on a live
// line, and the objects of --json. Screen is where it goes.
package output
