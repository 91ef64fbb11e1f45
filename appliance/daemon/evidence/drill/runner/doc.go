// Package runner runs drills on this host and connects them to the rest of the daemon. Package drill defines what
// each drill does and when it is refused.
package runner
