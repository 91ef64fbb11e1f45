package store

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/hashicorp/raft"
)

// Member is a Raft member ID of the form NAME/INCARNATION, such as host-a/3f9c5e1b7a20d4c6. It serves as both
// raft.ServerID and raft.ServerAddress, and is resolved to network addresses when the member is dialled.
//
// Each new log gets a new incarnation. A host that lost its log therefore becomes a new member, which cannot vote
// twice in a term or be counted for entries that it lost.
type Member string

// memoryPrefix starts the part after the slash in the ID of a Raft member that keeps its log in memory because the disk
// is not writable. Such a member never votes.
const memoryPrefix = "memory-"

// NewMember returns a new member ID for the named host. kept is false for a log that is in memory only.
func NewMember(name string, kept bool) Member {
	var b [8]byte
	rand.Read(b[:]) // documented never to fail
	incarnation := hex.EncodeToString(b[:])
	if !kept {
		incarnation = memoryPrefix + incarnation
	}
	return Member(name + "/" + incarnation)
}

// ParseMember validates a member ID. It accepts only the format that NewMember produces.
func ParseMember(text string) (Member, error) {
	name, incarnation, ok := strings.Cut(text, "/")
	_, err := hex.DecodeString(strings.TrimPrefix(incarnation, memoryPrefix))
	if !ok || name == "" || len(text) > MaxMember || incarnation == "" || err != nil {
		return "", fmt.Errorf("invalid Raft member ID %.100q: want NAME/INCARNATION", text)
	}
	return Member(text), nil
}

// MaxMember is the maximum length of a member ID in bytes.
const MaxMember = 128

// Name returns the name of the member's host.
func (m Member) Name() string {
	name, _, _ := strings.Cut(string(m), "/")
	return name
}

// Volatile reports whether the member keeps its log in memory only.
func (m Member) Volatile() bool {
	return strings.HasPrefix(string(m), m.Name()+"/"+memoryPrefix)
}

// Server returns the member as a voter for a Raft configuration.
func (m Member) Server() raft.Server {
	return raft.Server{ID: raft.ServerID(m), Address: raft.ServerAddress(m)}
}
