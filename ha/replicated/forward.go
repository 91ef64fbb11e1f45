package replicated

// MayForward reports whether the leader accepts command c when host forwards it. s is the leader's state.
//
// A host may forward reports about its own instances and moves, a restart of its own guest (see Assign), and requests
// from users whom it has authenticated. It may never forward a decision that belongs to the leader: that a host is
// gone, where a guest without a host starts, or the first configuration.
func MayForward(s State, host string, c Command) bool {
	if c.By.Role != RoleHost {
		return c.BeginMove != nil || c.SetMaintenance != nil || c.RevokeCertificate != nil ||
			c.AddHost != nil || c.RemoveHost != nil || c.ReplaceHost != nil || c.Cancel != nil ||
			c.SetConfig != nil || c.SetPower != nil || c.SetPause != nil || c.SetFirmware != nil ||
			c.MarkAlarms != nil || c.UseReplica != nil || c.RequestSnapshot != nil || c.AdoptDisks != nil
	}
	if c.By.Name != host {
		return false
	}
	switch {
	case c.ReportStopped != nil:
		return c.ReportStopped.Host == host
	case c.PublishKey != nil, c.SaveFirmware != nil, c.ShareFirmware != nil:
		return true
	case c.ReportReplica != nil:
		return c.ReportReplica.Host == host
	case c.Assign != nil:
		_, may := s.Guests[c.Assign.Guest].MayRun[host]
		return may && c.Assign.To == host
	}
	return c.AcceptPolicy != nil || c.AdoptInstance != nil || c.ReportHealth != nil || c.ReportLevel != nil ||
		c.DestinationReady != nil || c.FinishMove != nil || c.MoveInDoubt != nil || c.EndSnapshot != nil ||
		c.ReportFault != nil || c.HoldDrill != nil || c.EndDrill != nil || c.LatchAlarm != nil ||
		c.ConfirmDisks != nil || c.ReportDiskFault != nil
}
