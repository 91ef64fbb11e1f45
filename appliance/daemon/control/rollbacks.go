package control

import (
	"context"
	"fmt"
	"os"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/ha/replicated"
)

// Rollbacks is the alarm.Source that reports firmware updates that this appliance has rolled back.
type Rollbacks struct {
	Self   string
	Socket string // socket of the process that manages the appliance; a host that was installed by hand has none
	State  func() replicated.State
}

// Name implements alarm.Source.
func (Rollbacks) Name() string { return "installed versions" }

// Read implements alarm.Source. An appliance keeps listing the firmware versions that it has rolled back, so Read
// returns only those for which the cluster state has no alarm yet.
func (r Rollbacks) Read(ctx context.Context) ([]api.Alarm, error) {
	if _, err := os.Stat(r.Socket); err != nil {
		return nil, nil
	}
	versions, err := api.GetVersions.Call(ctx, rpc.NewLocalClient(r.Socket), api.VersionsRequest{})
	if err != nil {
		return nil, err
	}
	return newRollbacks(r.State(), r.Self, versions), nil
}

func newRollbacks(s replicated.State, host string, v api.Versions) (alarms []api.Alarm) {
	for _, version := range v.Refused {
		a := api.NewAlarm(api.AlarmUpdateFellBack, api.Subject{Host: host, Component: version},
			fmt.Sprintf("version %s failed on host %s, which now runs version %s", version, host, v.Running))
		if s.Index > 0 && s.Alarm(a.Key()).LastMs == 0 {
			alarms = append(alarms, a)
		}
	}
	return alarms
}
