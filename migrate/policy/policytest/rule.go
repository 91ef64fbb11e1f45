// Package policytest provides a configurable policy for testing code that consults policies.
package policytest

import "bumpless/migrate/policy"

// Rule is a policy whose answers come from functions that a test sets. A nil function answers false.
type Rule struct {
	Holds, Releases func(p policy.Page, pass uint32) bool
	Has             policy.Traits
}

// Always returns true. Use it as Rule.Holds or Rule.Releases to hold or release every page.
func Always(policy.Page, uint32) bool { return true }

func (r Rule) Name() string                            { return "rule" }
func (r Rule) Traits() policy.Traits                   { return r.Has }
func (r Rule) Decide(policy.Situation) policy.Decision { return policy.Decision{} }
func (r Rule) Hold(p policy.Page, m policy.LinkState) bool {
	return r.Holds != nil && r.Holds(p, m.Pass)
}
func (r Rule) Release(p policy.Page, m policy.LinkState) bool {
	return r.Releases != nil && r.Releases(p, m.Pass)
}
