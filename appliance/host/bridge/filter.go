package bridge

import (
	"encoding/binary"
	"fmt"
	"net"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
	"bumpless/iec61850/sv"
)

// Each tap has an nftables table of the family netdev, whose ingress chain sees the guest's frames before the bridge
// does. So the filter stays when the tap changes its bridge, and the bridge never learns a forged address. The kernel
// applies the filter also while no daemon runs.

// Limits are the limits of the frames that a guest sends through one port.
type Limits struct {
	// Sources are the allowed source addresses, unless AnySource is set.
	Sources   []ether.Addr
	AnySource bool
	// ForwardsHSR allows any source address in frames with an HSR tag. A node of an HSR ring forwards the frames of the
	// other nodes (IEC 62439-3, clause 5).
	ForwardsHSR bool
	// FramesPerS limits each of ownRateTypes, with and without an HSR tag, and all other frames together. A burst of
	// one second's frames passes.
	FramesPerS int
}

const (
	etherTypeRARP = 0x8035
	etherTypeHSR  = 0x892f
)

// ownRateTypes are counted separately, so that a guest's other traffic never displaces a trip, a sample or the
// announcement after a move.
var ownRateTypes = []uint16{goose.EtherType, sv.EtherType, etherTypeRARP}

// Dropped counts the frames that a filter has dropped.
type Dropped struct {
	Foreign uint64       // frames with a source address that is not allowed
	From    []ether.Addr // some of these addresses
	Excess  uint64       // frames above the rate
}

// Filters applies Limits to the guests' taps. The zero value is ready to use. It is not safe for concurrent use.
type Filters struct {
	applied map[string]*filter // by tap
}

// filter is the state of one tap's filter.
type filter struct {
	index           int // the tap's interface index
	limits          Limits
	foreign, excess uint64 // the counters when they were last read
}

const (
	tablePrefix = "bumpless-port-"
	chainName   = "ingress"
	// sendersSet holds up to maxSenders addresses whose frames were dropped within senderMemory.
	sendersSet   = "senders"
	maxSenders   = 4
	senderMemory = time.Minute
)

func tableOf(tap string) *nftables.Table {
	return &nftables.Table{Family: nftables.TableFamilyNetdev, Name: tablePrefix + tap}
}

// Apply makes sure that the tap has a filter with the limits, and returns what that filter has dropped since the last
// call. It restores a filter that another program has removed.
func (fs *Filters) Apply(tap net.Interface, l Limits) (Dropped, error) {
	conn, err := nftables.New()
	if err != nil {
		return Dropped{}, fmt.Errorf("connect to nftables: %w", err)
	}
	if f := fs.applied[tap.Name]; f != nil && f.index == tap.Index && reflect.DeepEqual(f.limits, l) {
		if dropped, intact := f.read(conn, tableOf(tap.Name)); intact {
			return dropped, nil
		}
	}
	delete(fs.applied, tap.Name)
	if err := install(conn, tap.Name, l); err != nil {
		return Dropped{}, fmt.Errorf("add the nftables filter of %s (it needs the kernel modules nf_tables and "+
			"nft_limit): %.200s", tap.Name, strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	if fs.applied == nil {
		fs.applied = map[string]*filter{}
	}
	fs.applied[tap.Name] = &filter{index: tap.Index, limits: l}
	return Dropped{}, nil
}

// Sweep removes the filters of the taps that are not among the host's interfaces.
func (fs *Filters) Sweep(interfaces []net.Interface) error {
	conn, err := nftables.New()
	if err != nil {
		return err
	}
	tables, err := conn.ListTablesOfFamily(nftables.TableFamilyNetdev)
	if err != nil {
		return err
	}
	for _, t := range tables {
		tap, ours := strings.CutPrefix(t.Name, tablePrefix)
		if ours && !slices.ContainsFunc(interfaces, func(i net.Interface) bool { return i.Name == tap }) {
			conn.DelTable(t)
			delete(fs.applied, tap)
		}
	}
	return conn.Flush()
}

// install replaces the tap's table in one transaction, so no frame meets a partial filter.
func install(conn *nftables.Conn, tap string, l Limits) error {
	table := tableOf(tap)
	conn.DelTable(conn.AddTable(table)) // deleting a missing table would fail
	conn.AddTable(table)
	chain := conn.AddChain(&nftables.Chain{Name: chainName, Table: table, Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookIngress, Priority: nftables.ChainPriorityFilter, Device: tap})
	senders := &nftables.Set{Table: table, Name: sendersSet, KeyType: nftables.TypeEtherAddr, Dynamic: true,
		HasTimeout: true, Timeout: senderMemory, Size: maxSenders}
	if err := conn.AddSet(senders, nil); err != nil {
		return err
	}
	for _, rule := range l.rules(senders.ID) {
		conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: rule})
	}
	return conn.Flush()
}

// rules returns the rules of the filter. The kernel has removed a VLAN tag before it evaluates them.
func (l Limits) rules(sendersID uint32) (rules [][]expr.Any) {
	const register, update = 1, 1 // NFT_REG_1, NFT_DYNSET_OP_UPDATE
	drop := []expr.Any{&expr.Counter{}, &expr.Verdict{Kind: expr.VerdictDrop}}
	accept := []expr.Any{&expr.Verdict{Kind: expr.VerdictAccept}}
	compare := func(load expr.Any, op expr.CmpOp, t uint16) []expr.Any {
		return []expr.Any{load, &expr.Cmp{Op: op, Register: register, Data: binary.BigEndian.AppendUint16(nil, t)}}
	}
	etherType := &expr.Meta{Key: expr.MetaKeyPROTOCOL, Register: register}
	typeAfterHSR := &expr.Payload{DestRegister: register, Base: expr.PayloadBaseNetworkHeader, Offset: 4, Len: 2}
	if !l.AnySource {
		var foreign []expr.Any
		if l.ForwardsHSR {
			foreign = compare(etherType, expr.CmpOpNeq, etherTypeHSR)
		}
		foreign = append(foreign,
			&expr.Payload{DestRegister: register, Base: expr.PayloadBaseLLHeader, Offset: 6, Len: 6})
		for _, a := range l.Sources {
			foreign = append(foreign, &expr.Cmp{Op: expr.CmpOpNeq, Register: register, Data: a[:]})
		}
		// Noting the address needs its own rule, because a full set ends the evaluation of a rule.
		note := &expr.Dynset{SrcRegKey: register, SetName: sendersSet, SetID: sendersID, Operation: update}
		rules = append(rules, append(slices.Clone(foreign), note), slices.Concat(foreign, drop))
	}
	excess := []expr.Any{&expr.Limit{Type: expr.LimitTypePkts, Over: true, Rate: uint64(l.FramesPerS),
		Unit: expr.LimitTimeSecond, Burst: uint32(l.FramesPerS)}}
	for _, t := range ownRateTypes {
		plain := compare(etherType, expr.CmpOpEq, t)
		tagged := append(compare(etherType, expr.CmpOpEq, etherTypeHSR), compare(typeAfterHSR, expr.CmpOpEq, t)...)
		for _, match := range [][]expr.Any{plain, tagged} {
			rules = append(rules, slices.Concat(match, excess, drop), slices.Concat(match, accept))
		}
	}
	return append(rules, slices.Concat(excess, drop))
}

// read returns what the filter has dropped since the last call. intact is false if its rules are not in the kernel.
func (f *filter) read(conn *nftables.Conn, table *nftables.Table) (d Dropped, intact bool) {
	rules, err := conn.GetRules(table, &nftables.Chain{Name: chainName, Table: table})
	if err != nil || len(rules) != len(f.limits.rules(0)) {
		return d, false
	}
	var foreign, excess uint64
	for _, r := range rules {
		total := &foreign
		for _, e := range r.Exprs {
			switch e := e.(type) {
			case *expr.Limit:
				total = &excess
			case *expr.Counter:
				*total += e.Packets
			}
		}
	}
	// Another program may have reset the counters.
	d = Dropped{Foreign: foreign - min(foreign, f.foreign), Excess: excess - min(excess, f.excess)}
	f.foreign, f.excess = foreign, excess
	if d.Foreign > 0 {
		// After an error the addresses are missing, but the count is still right.
		elements, _ := conn.GetSetElements(&nftables.Set{Table: table, Name: sendersSet})
		for _, e := range elements {
			if len(e.Key) >= len(ether.Addr{}) {
				d.From = append(d.From, ether.Addr(e.Key))
			}
		}
		slices.SortFunc(d.From, func(a, b ether.Addr) int { return slices.Compare(a[:], b[:]) })
	}
	return d, true
}
