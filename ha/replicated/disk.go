package replicated

// A guest with a local disk can start only on a host that has its latest writes. A move transfers the disk, and an
// in-sync Replica also has every write. Without such a replica, the guest waits for its failed host to return.
// On another host it would run on outdated data and lose writes that it had already acknowledged.
//
// If the disk is permanently lost, an operator can remove it from the configuration. The guest may then start anywhere.

// diskAllows returns a refusal if the host lacks the current data of the guest's local disk.
func (g *Guest) diskAllows(host string) *Refusal {
	if g.DiskHost == "" || g.DiskHost == host || g.Replica.InSync && g.Replica.Host == host {
		return nil
	}
	return refuse(DiskElsewhere,
		"cannot start %s on host %s: the current data of its local disk is only on host %s; bring that host back",
		g.Name, host, g.DiskHost)
}

// diskIsOn records the host on which the guest writes to its local disk from now on.
func (g *Guest) diskIsOn(host string) {
	if !g.LocalDisk {
		host = ""
	}
	g.DiskHost = host
}
