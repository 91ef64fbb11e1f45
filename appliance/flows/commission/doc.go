// Package commission has the steps of `bumpless site commission`:
//
//	wait     until the guests have booted and the replicas are in sync
//	doctor   check all hosts; after a critical finding, no fault is injected
//	plan     ask the site for a dry run of every drill
//	drill    run the drills one after the other, and wait after each until the site has recovered
//	report   let a daemon write the signed acceptance report
//
// The package decides nothing about safety, and never passes --force: each drill is an ordinary request that passes the
// gate. It keeps no state, so an interrupted run can simply be repeated.
package commission
