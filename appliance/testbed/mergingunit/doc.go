// Package mergingunit simulates a merging unit. It sends Sampled Values with sine waves of nominal current and
// voltage, which do not trip a relay.
package mergingunit
