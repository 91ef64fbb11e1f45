package api

import (
	"slices"
	"testing"
)

// forWitness lists the requests other than queries that a witness may send, each with the reason.
var forWitness = map[string]string{
	"alarm/lockout":       "it has a serial console",
	"peer/ping":           "it watches the other hosts",
	"peer/audit-head":     "it notes the end of the other hosts' audit trails",
	"peer/channels":       "it tests the alarm channels",
	"peer/credentials":    "it learns of a new CA, and each change carries its own proof",
	"peer/renew":          "it gets only the name and the rights of its present certificate",
	"peer/lease":          "it relays a server's request to the leader",
	"peer/propose":        "ha/replicated limits its commands",
	"peer/sleep":          "it may lead, and the server checks the cluster state",
	"peer/signs":          "it may lead, and then checks a report that a host is off",
	"peer/identify":       "it probes hosts, and matches fence devices to them",
	"peer/inject-fault":   "it runs link drills, and the server checks the cluster state",
	"peer/capabilities":   "it checks a move",
	"peer/check-guest":    "it checks a move",
	"peer/probe-disks":    "it checks a move, and may mark no disk",
	"peer/progress":       "it follows a move",
	"peer/measure":        "it writes records",
	"peer/sign-record":    "it writes records",
	"peer/store-record":   "it writes records",
	"peer/missed-records": "it keeps records",
	"peer/record-backlog": "it writes records",
}

func TestAWitnessMaySendOnlyWhatItNeeds(t *testing.T) {
	for _, r := range Routes() {
		if may := slices.Contains(r.Roles, WitnessRole); r.Effect != EffectRead && may != (forWitness[r.Name] != "") {
			t.Errorf("a witness may send %s = %v; want `servers`, or a reason in forWitness", r.Name, may)
		}
	}
}
