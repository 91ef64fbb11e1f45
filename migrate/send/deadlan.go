package send

import "net/netip"

// deadTimeouts is the number of consecutive TCP timeouts after which a LAN counts as dead, provided that another LAN
// answers. On a short path, they occur 0.2, 0.6, 1.4 and 3.0 s after the first lost byte. Without another LAN, only the
// link's write timeout applies.
const deadTimeouts = 4

// path is the peer address and the health of one connection.
type path struct {
	to         netip.AddrPort
	unanswered int // consecutive TCP timeouts
}

// DeadLAN returns the peer's address on a LAN that does not answer while another LAN does. If there is no such LAN, it
// returns the zero AddrPort.
func (s *Sender) DeadLAN() netip.AddrPort { return deadLAN(s.paths()) }

func (s *Sender) paths() (list []path) {
	for _, o := range s.conns {
		list = append(list, path{o.conn.Remote().AddrPort(), o.conn.Unanswered()})
	}
	return list
}

// deadLAN returns the address of a path that does not answer while a path to another address does.
func deadLAN(paths []path) netip.AddrPort {
	for _, dead := range paths {
		for _, p := range paths {
			if dead.unanswered >= deadTimeouts && p.unanswered == 0 && p.to != dead.to {
				return dead.to
			}
		}
	}
	return netip.AddrPort{}
}
