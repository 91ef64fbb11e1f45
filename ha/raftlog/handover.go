package raftlog

import (
	"fmt"

	"bumpless/ha/raftlog/store"

	"github.com/hashicorp/raft"
)

// HandOver transfers the leadership to the named host. If to is empty, Raft chooses the host. After an error, either
// this host is still the leader or an election is in progress.
func (l *Log) HandOver(to string) error {
	if to == "" {
		return l.StepDown()
	}
	r := l.running()
	for _, s := range r.servers() {
		if store.Member(s.ID).Name() != to || s.Suffrage != raft.Voter {
			continue
		}
		if !r.hosts.reachable(s.ID) { // Raft would reject all proposals while it waits for the host
			return fmt.Errorf("hand over leadership to %s: the host does not answer", to)
		}
		if err := r.raft.LeadershipTransferToServer(s.ID, s.Address).Error(); err != nil {
			return fmt.Errorf("hand over leadership to %s: %w", to, err)
		}
		return nil
	}
	return fmt.Errorf("hand over leadership to %s: the host is not a Raft voter", to)
}
