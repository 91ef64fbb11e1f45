// Package claims keeps this host's claims on disk, and looks for evidence that a claim is void. A claim is the right
// to start a guest without a quorum. Package ha/agent makes all decisions about claims; see agent.Claim.
package claims
