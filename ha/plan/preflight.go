package plan

// Route identifies a possible move by its guest, source host and destination host.
type Route struct{ Guest, From, To string }

// refuses returns the reason why the hosts' daemons would refuse the move, or "" if no reason is known. The obstacle
// may clear at any moment. So if the guest must leave its host, such a destination only gets a higher cost. For a move
// that merely improves the placement, the destination is excluded.
func (p pair) refuses() string {
	if p.g.Owner == "" || p.g.Owner == p.h.Name {
		return ""
	}
	return p.Preflight[Route{p.g.Name, p.g.Owner, p.h.Name}]
}
