// Package instances starts, resumes, kills and observes the guest instances on this host on behalf of the agent.
// It also reports which guests this host is able to run.
package instances
