package commands

import (
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/api/apitest"
)

func TestTheSerialConsoleSendsRequestsAsItsUser(t *testing.T) {
	for _, tt := range []struct {
		role, line, asked string
		status            int
	}{
		{api.Operator, "guest resize main1 --vcpus 2", `guest/resize OPERATOR{"guest":"main1","size":{"vcpus":2}}`,
			Done},
		{api.Operator, "guest console main1", `console OPERATOR{"guest":"main1","no_follow":true}`, Done},
		{api.Engineer, "restore main1 replica",
			`backup/restore ENGINEER{"copy":"replica","guest":"main1","grace_ms":60000}`, Done},
		{api.Operator, "backup create main1", `backup/create OPERATOR{"guest":"main1"}`, Done},
		{api.Engineer, "restore main1 local:2",
			`backup/restore ENGINEER{"copy":"local:2","guest":"main1","grace_ms":60000}`, Done},
		{api.Engineer, "backup delete local:2", `backup/delete ENGINEER{"copy":"local:2"}`, Done},
		{api.Engineer, "backup delete local", "", Misused},
		{api.Engineer, "restore", "status {}", Misused},
		{api.Engineer, "restore main1 backup --backup-key /etc/shadow", "", Misused},
		{api.SecurityAdmin, "pki revoke 1f --reason stolen", `revoke SECADM{"serial":"1f","reason":"stolen"}`, Done},
		{api.Operator, "restore main1 replica", "", Refused},
		{api.Operator, "guest reset-firmware main1", "", Refused},
		{api.Operator, "backup delete local:2", "", Refused},
		{api.Operator, "disk delete debian", "", Refused},
		{api.Operator, "site recover", "", Refused},
		{api.Operator, "drill hang host-a", "", Refused},
		{api.Viewer, "host latency host-a", "", Refused},
		{api.Viewer, "host latency --local", "", Misused},
	} {
		f, out := &apitest.Daemon{}, &strings.Builder{}
		status := Run(t.Context(), f.Mux().As(api.Caller{Name: "olga", Role: tt.role}), out, strings.Fields(tt.line))
		if status != tt.status || f.Last() != tt.asked {
			t.Errorf("%s as %s = status %d, asked %q: %s; want %d, %q", tt.line, tt.role, status, f.Last(), out,
				tt.status, tt.asked)
		}
	}
}
