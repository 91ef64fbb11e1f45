// Package mergingunit simulates a merging unit. It sends Sampled Values with sine waves of load current and nominal
// voltage, which do not trip a protection. On request it sends the current of a short circuit.
package mergingunit
