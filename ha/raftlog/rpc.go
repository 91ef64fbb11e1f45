package raftlog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"bumpless/ha/raftlog/store"

	"github.com/hashicorp/raft"
)

// maxDatagramEntries is the size in bytes up to which log entries travel as datagrams. Datagrams have no congestion
// control, so larger requests and snapshots use TCP.
const maxDatagramEntries = 8 << 10

// rpcRequest is a Raft RPC in a datagram. Exactly one field is set.
type rpcRequest struct {
	Append     *raft.AppendEntriesRequest  `json:"append,omitempty"`
	PreVote    *raft.RequestPreVoteRequest `json:"pre_vote,omitempty"`
	Vote       *raft.RequestVoteRequest    `json:"vote,omitempty"`
	TimeoutNow *raft.TimeoutNowRequest     `json:"timeout_now,omitempty"`
}

// decodeRPC returns the command for a raft.RPC.
func decodeRPC(b []byte) (any, error) {
	var r rpcRequest
	switch err := json.Unmarshal(b, &r); {
	case err != nil:
		return nil, fmt.Errorf("decode a Raft request: %w", err)
	case r.Append != nil && !slices.Contains(r.Append.Entries, nil):
		return r.Append, nil
	case r.PreVote != nil:
		return r.PreVote, nil
	case r.Vote != nil:
		return r.Vote, nil
	case r.TimeoutNow != nil:
		return r.TimeoutNow, nil
	}
	return nil, errors.New("decode a Raft request: it is unknown or incomplete")
}

func fitsDatagrams(r *raft.AppendEntriesRequest) bool {
	size := 0
	for _, e := range r.Entries {
		size += len(e.Data) + len(e.Extensions)
	}
	return size <= maxDatagramEntries
}

// sendRPC sends a Raft RPC as datagrams and decodes the answer into response. It gives up when the member has been
// silent for the given time.
func (l *layer) sendRPC(to raft.ServerID, r rpcRequest, response any, silence time.Duration) error {
	if err := l.ctx.Err(); err != nil {
		return raft.ErrTransportShutdown
	}
	body, err := json.Marshal(r)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(l.ctx, l.stream.timeouts.answer())
	defer cancel()
	b, err := l.stream.request(ctx, store.Member(to).Name(), kindRaft, string(to), body, silence)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, response)
}

// serveRPC passes a request to Raft and returns Raft's response.
func (l *layer) serveRPC(ctx context.Context, body []byte) ([]byte, error) {
	command, err := decodeRPC(body)
	if err != nil {
		return nil, err
	}
	responses := make(chan raft.RPCResponse, 1)
	rpc := raft.RPC{Command: command, RespChan: responses}
	queue := l.rpcs
	if r, ok := command.(*raft.AppendEntriesRequest); ok && isHeartbeat(r) {
		l.heartbeat(rpc) // bypass Raft's main goroutine, which may be waiting for the disk
		queue = nil
	}
	for {
		select {
		case queue <- rpc:
			queue = nil
		case r := <-responses:
			// A failed write closes the layer before Raft responds. That response may claim data that is not stored.
			if l.ctx.Err() != nil {
				return nil, raft.ErrTransportShutdown
			}
			if r.Error != nil {
				return nil, r.Error
			}
			return json.Marshal(r.Response)
		case <-l.ctx.Done():
			return nil, raft.ErrTransportShutdown
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
