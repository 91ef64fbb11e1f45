package diagnosis

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
)

func TestRequestsShareOneDoctorAndADeadHostIsNotHealthy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dead := api.NewMux(slog.New(slog.DiscardHandler))
		api.Handle(dead, api.RunDoctor, api.IgnoreCaller(func(ctx context.Context, _ api.HostsRequest) ([]api.DoctorReport, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}))
		var runs atomic.Int32
		s := New(Deps{
			Config: config.NewLive(config.Site{Hosts: []config.Host{{Name: "a"}, {Name: "b"}}}), Self: "a",
			Peer: func(string) api.Conn { return dead.As(api.Caller{Name: "a", Role: api.ServerRole}) },
			Doctor: func(context.Context) (api.DoctorReport, error) {
				runs.Add(1)
				time.Sleep(time.Second)
				return api.DoctorReport{Findings: []api.Finding{{Severity: api.SeverityOK}}}, nil
			},
		})
		for round := range int32(2) {
			var all sync.WaitGroup
			for range 5 {
				all.Go(func() {
					list, err := s.Examine(t.Context(), api.HostsRequest{})
					if err != nil || list[0].Worst() != api.SeverityOK || list[1].Worst() != api.SeverityNotChecked {
						t.Errorf("Examine() = %+v, %v; want a ok and b not checked", list, err)
					}
				})
			}
			if all.Wait(); runs.Load() != round+1 {
				t.Errorf("the doctor has run %d times; want %d", runs.Load(), round+1)
			}
		}
	})
}
