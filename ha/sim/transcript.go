package sim

import (
	"fmt"
	"strings"

	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// trace writes an event or an action to the transcript. It omits routine events such as ticks and lease renewals.
func (d *daemon) trace(arrow string, what any) {
	if d.h.w.Trace == nil {
		return
	}
	text := ""
	switch e := what.(type) {
	case agent.Tick, agent.Permit, agent.WatchdogPetted, agent.AskLease, agent.GrantLease, agent.LeaseRequested,
		agent.GuestsObserved:
		return
	case agent.LeaseReply:
		if e.Granted {
			return
		}
	case agent.StateChanged:
		text = fmt.Sprintf("StateChanged %d", e.State.Index)
	case agent.Propose:
		text = "Propose " + e.ProposalKey
	case agent.HealthObserved:
		text = "HealthObserved " + e.String()
	}
	if text == "" {
		text = strings.TrimPrefix(fmt.Sprintf("%T", what), "agent.") + fmt.Sprintf("%+v", what)
	}
	d.h.w.logf(d.h.name, "   %s %s", arrow, text)
}

// describe formats a command as one line.
func describe(c replicated.Command) string {
	for _, part := range []any{c.SetConfig, c.SettleTiming, c.SetMaintenance, c.Assign, c.BeginMove,
		c.DestinationReady, c.FinishMove, c.MoveInDoubt, c.ReportStopped, c.HostGone,
		c.AcceptPolicy, c.AdoptInstance, c.AdmitBoot, c.ReportLevel, c.SetLevel, c.SetPower,
		c.ReportHealth, c.ReportFault, c.AddHost, c.RemoveHost, c.ReplaceHost, c.BeginSite, c.SettleLog,
		c.HoldDrill, c.TakeDrill, c.EndDrill,
		c.ReportReplica, c.ConfirmDisks, c.ReportDiskFault, c.UseReplica, c.AdoptDisks} {
		if text := fmt.Sprintf("%+v", part); text != "<nil>" {
			return strings.TrimPrefix(fmt.Sprintf("%T", part), "*replicated.") + strings.TrimPrefix(text,
				"&") + " by " + c.By.Name
		}
	}
	return "nothing"
}
