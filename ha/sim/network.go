package sim

import "time"

// network carries messages between hosts. A cut affects one direction. A message is lost if its link is cut when it
// is sent or when it would arrive.
type network struct {
	w    *World
	cut  map[[2]string]int // by sender and receiver: number of active faults that cut the link
	loss float64
}

func (n *network) init(w *World) { n.w, n.cut = w, map[[2]string]int{} }

func (n *network) open(from, to *host) bool {
	return from == to || n.cut[[2]string{from.name, to.name}] == 0
}

// linked reports whether messages pass between a and b in both directions.
func (n *network) linked(a, b *host) bool { return n.open(a, b) && n.open(b, a) }

// cutFor cuts one direction of a link for the duration d.
func (n *network) cutFor(from, to *host, d time.Duration) {
	way := [2]string{from.name, to.name}
	n.cut[way]++
	n.w.logf(from.name, "link to %s cut for %v", to.name, d.Round(time.Millisecond))
	n.w.after(d, func() {
		if n.cut[way] > 0 {
			n.cut[way]--
		}
	})
}

func (n *network) heal() { n.cut, n.loss = map[[2]string]int{}, 0 }

// send calls do on the receiving host if the message arrives. It sometimes delivers a duplicate.
func (n *network) send(from, to *host, do func()) {
	if from == to {
		n.w.after(50*time.Microsecond, do)
		return
	}
	n.fly(from, to, n.w.often(10*time.Millisecond, 2*time.Second), do)
	if n.w.faulty() && n.w.chance(0.01) {
		n.fly(from, to, n.w.between(0, 8*time.Second), do) // a delayed duplicate
	}
}

func (n *network) fly(from, to *host, d time.Duration, do func()) {
	if !n.open(from, to) || n.w.chance(n.loss) {
		return
	}
	n.w.after(d, func() {
		switch {
		case !n.open(from, to) || !to.on:
		case to.messageDelay > 0:
			n.w.after(n.w.between(0, to.messageDelay), do)
		default:
			do()
		}
	})
}

// call simulates a request from one daemon to another. ask runs in the receiving daemon and may call answer at most
// once, at any time. The function passed to answer runs in the calling daemon.
func (n *network) call(from *daemon, to *host, ask func(d *daemon, answer func(back func()))) {
	if same := n.w.machines(to.name); len(same) > 1 && from.h.name != to.name {
		to = pick(n.w, same) // a host and its spare share the address
	}
	n.send(from.h, to, func() {
		if to.d == nil {
			return
		}
		there := to.d
		there.run(func() {
			ask(there, func(back func()) {
				n.send(to, from.h, func() { from.run(back) })
			})
		})
	})
}
