// Package diagnosis lets a user examine all hosts through one daemon: it runs `bumpless doctor`, and collects the files
// of a support bundle. Neither needs a quorum.
package diagnosis
