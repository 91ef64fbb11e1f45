package control

import (
	"context"

	"bumpless/appliance/api"
	"bumpless/ha/replicated"
)

// Register adds the handlers of users' queries and commands to mux.
func (b *Backend) Register(mux *api.Mux) {
	api.Handle(mux, api.GetStatus, api.IgnoreRequest(b.Status))
	api.Handle(mux, api.WatchView, b.watchView)
	api.Handle(mux, api.Identify, func(_ context.Context, by api.Caller, _ api.Nothing) (api.Caller, error) {
		return by, nil
	})
	api.Handle(mux, api.Explain, api.IgnoreCaller(b.Explain))
	api.Handle(mux, api.Advise, api.IgnoreRequest(b.Advise))
	api.Handle(mux, api.ListEvents, api.IgnoreCaller(b.Events))
	api.Handle(mux, api.GetHealth, api.IgnoreCaller(b.Health))
	api.Handle(mux, api.AcceptFinding, b.acceptFinding)
	api.Handle(mux, api.ListStreams, api.IgnoreCaller(b.Streams))
	api.Handle(mux, api.ListFences, api.IgnoreRequest(b.Fences))
	api.Handle(mux, api.MeasureLatency, b.Latency)

	api.Handle(mux, api.ListAlarms, api.IgnoreCaller(b.ListAlarms))
	api.Handle(mux, api.AcknowledgeAlarms, b.handleAlarms(replicated.Acknowledge))
	api.Handle(mux, api.ShelveAlarms, b.handleAlarms(replicated.Shelve))
	api.Handle(mux, api.UnshelveAlarms, b.handleAlarms(replicated.Unshelve))

	api.Handle(mux, api.Move, b.Move)
	api.Handle(mux, api.Drain, b.Drain)
	api.Handle(mux, api.PrepareDrain, b.PrepareDrain)
	api.Handle(mux, api.Resume, b.Resume)
	api.Handle(mux, api.ResetEstimates, b.ResetEstimates)
	b.registerOperations(mux)

	api.Handle(mux, api.GetDefinition, api.IgnoreCaller(b.Definition))
	api.Handle(mux, api.AddGuest, b.addGuest)
	api.Handle(mux, api.SetFirmware, b.setFirmware)
	api.Handle(mux, api.EditGuest, b.editGuest)
	api.Handle(mux, api.ResizeGuest, b.resizeGuest)
	api.Handle(mux, api.RemoveGuest, b.removeGuest)
	api.Handle(mux, api.StartGuest, b.setPower(replicated.PowerOn))
	api.Handle(mux, api.StopGuest, b.setPower(replicated.PowerOff))
	api.Handle(mux, api.RestartGuest, b.setPower(replicated.PowerRestart))
	api.Handle(mux, api.WatchConsole, b.Console)
	api.Handle(mux, api.WriteConsole, b.Type)
	api.Handle(mux, api.OpenScreen, b.Screen)

	b.registerSessions(mux)
	b.registerConfig(mux)
	api.Handle(mux, api.Init, api.IgnoreRequest(b.initCluster))
	api.Handle(mux, api.Recover, api.IgnoreCaller(b.recoverCluster))
	api.Handle(mux, api.RemoveHost, b.removeHost)
	api.Handle(mux, api.CreateToken, b.createToken)
	api.Handle(mux, api.ListTokens, api.IgnoreRequest(b.listTokens))
	api.Handle(mux, api.CancelToken, b.cancelToken)
	api.Handle(mux, api.GetOffer, api.IgnoreCaller(b.getOffer))
	api.Handle(mux, api.GetRelease, b.getRelease(forward(api.ReadBundle, api.MachineSocket)))
	api.Handle(mux, api.Join, api.IgnoreCaller(b.join))
	api.Handle(mux, api.Revoke, b.Revoke)
	api.Handle(mux, api.ConfirmOff, b.ConfirmOff)
	api.Handle(mux, api.PeerConfirmOff, func(
		ctx context.Context, host api.Caller, r api.ConfirmOffRequest,
	) (api.Accepted, error) {
		r.By = host.Vouch(r.By)
		return b.LeaderConfirmOff(ctx, r)
	})

	api.Handle(mux, api.ListRecords, api.IgnoreCaller(b.Records))
	api.Handle(mux, api.AddNote, b.Note)
}
