package sim

import "time"

type timer struct {
	at       time.Duration
	sequence uint64 // creation sequence, which breaks ties between equal times
	do       func()
	in       *daemon // if not nil, the daemon in which do runs
}

func (t *timer) before(o *timer) bool { return t.at < o.at || t.at == o.at && t.sequence < o.sequence }

// queue is a min-heap of timers. It does not use container/heap, whose allocations took a tenth of the run time.
type queue []timer

func (q *queue) push(t timer) {
	list := append(*q, t)
	i := len(list) - 1
	for i > 0 {
		up := (i - 1) / 4
		if !t.before(&list[up]) {
			break
		}
		list[i] = list[up]
		i = up
	}
	list[i] = t
	*q = list
}

func (q *queue) pop() timer {
	list := *q
	first, last := list[0], list[len(list)-1]
	list[len(list)-1] = timer{} // let the garbage collector free the closure
	list = list[:len(list)-1]
	*q = list
	i := 0
	for {
		least := 4*i + 1
		if least >= len(list) {
			break
		}
		for c := least + 1; c < min(4*i+5, len(list)); c++ {
			if list[c].before(&list[least]) {
				least = c
			}
		}
		if !list[least].before(&last) {
			break
		}
		list[i] = list[least]
		i = least
	}
	if len(list) > 0 {
		list[i] = last
	}
	return first
}
