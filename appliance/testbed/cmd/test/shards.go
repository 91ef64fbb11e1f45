package main

import "fmt"

// shardsOf returns the parts of a tier as they run: a part with n shards becomes the parts NAME-1 to NAME-n.
func shardsOf(t tier) (list []part) {
	for _, p := range parts {
		if p.tier != t {
			continue
		}
		p.group, p.shards = p.name, max(p.shards, 1)
		for p.shard = range p.shards {
			if p.shards > 1 {
				p.name = fmt.Sprintf("%s-%d", p.group, p.shard+1)
			}
			list = append(list, p)
		}
	}
	return list
}

// testsOf returns the shard's tests. The shards take the tests of their group in turns, so that the slow tests of one
// file do not end up in one shard.
func (p part) testsOf(assigned map[string][]test) (tests []test) {
	for i, t := range assigned[p.group] {
		if i%p.shards == p.shard {
			tests = append(tests, t)
		}
	}
	return tests
}

// share returns the shell words with which a shard of a fault campaign runs its share of $COUNT faults, with a seed and
// a folder of its own. count is the default of $COUNT.
func share(count int) string {
	return fmt.Sprintf("$(((${COUNT:-%d} + SHARDS - 1) / SHARDS)) -seed $((${SEED:-1} + SHARD)) -out out/$PART", count)
}
