package bridge

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"github.com/jsimonetti/rtnetlink/v2/driver"
	"golang.org/x/sys/unix"
)

// Bridged frames meet two firewalls: nftables' family "bridge", which sees all of
// them, and, where br_netfilter is active, the host's rules for forwarded IP packets.
// Docker sets the policy of the latter to drop.

// inspectFirewall reads the rules of nftables, which iptables writes as well
// (iptables-nft). Those of iptables-legacy have a format of their own and are not read.
func inspectFirewall(name string, settings driver.Bridge) (f Firewall) {
	ip, ip6 := handsOver(settings)
	if ip && legacyFilter() {
		f.NotChecked = "iptables-legacy has rules, which are not read: see `iptables-legacy -S FORWARD`"
	}
	conn, err := nftables.New()
	if err != nil {
		f.NotChecked = fmt.Sprintf("ask nftables for its rules: %v", err)
		return f
	}
	chains, err := conn.ListChains()
	if errors.Is(err, unix.EPROTONOSUPPORT) || errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EOPNOTSUPP) {
		return f // the kernel has no nftables, or none is loaded
	}
	if err != nil {
		f.NotChecked = fmt.Sprintf("ask nftables for its rules: %v", err)
		return f
	}
	for _, c := range chains {
		if c.Hooknum == nil || *c.Hooknum != *nftables.ChainHookForward {
			continue
		}
		family := c.Table.Family
		if family == nftables.TableFamilyIPv4 && !ip || family == nftables.TableFamilyIPv6 && !ip6 ||
			family == nftables.TableFamilyINet && !ip && !ip6 {
			continue
		}
		rules := ruleset{bridge: name, rules: func(chain string) ([]*nftables.Rule, error) {
			return conn.GetRules(c.Table, &nftables.Chain{Name: chain, Table: c.Table})
		}}
		drops, err := rules.drops(c)
		switch at := fmt.Sprintf("chain %s of nftables' table %s", c.Name, c.Table.Name); {
		case err != nil:
			f.NotChecked = fmt.Sprintf("read the rules of %s: %v", at, err)
		case drops && family == nftables.TableFamilyBridge:
			f.DropsAll = at
		case drops:
			f.DropsIP = at
		}
	}
	return f
}

// handsOver tells whether br_netfilter gives bridged IPv4 and IPv6 packets to the
// host's firewall: for all bridges, or for this one.
func handsOver(settings driver.Bridge) (ip, ip6 bool) {
	on := func(name string, own *driver.BridgeEnable) bool {
		b, err := os.ReadFile("/proc/sys/net/bridge/" + name)
		if err != nil {
			return false // br_netfilter is not loaded
		}
		return strings.TrimSpace(string(b)) != "0" || value(own) == driver.BridgeEnableEnabled
	}
	return on("bridge-nf-call-iptables", settings.NfCallIptables), on("bridge-nf-call-ip6tables", settings.NfCallIp6tables)
}

// legacyFilter tells whether iptables-legacy has a table of filters.
func legacyFilter() bool {
	b, err := os.ReadFile("/proc/net/ip_tables_names")
	return err == nil && bytes.Contains(b, []byte("filter"))
}

// ruleset is one table, as a frame meets it that crosses the bridge.
type ruleset struct {
	bridge string
	rules  func(chain string) ([]*nftables.Rule, error)
}

// maxJumps from chain to chain; the kernel allows as many (NFT_JUMP_STACK_SIZE).
const maxJumps = 16

// drops tells whether the base chain drops a frame of which no more is known than
// that it crosses the bridge. A rule that asks for more, such as an address, does not
// count: it concerns some frames only.
func (r ruleset) drops(base *nftables.Chain) (bool, error) {
	switch verdict, err := r.follow(base.Name, maxJumps); {
	case err != nil:
		return false, err
	case verdict == expr.VerdictReturn:
		return base.Policy != nil && *base.Policy == nftables.ChainPolicyDrop, nil
	default:
		return verdict == expr.VerdictDrop, nil
	}
}

// follow a chain to its verdict: accept, drop, or return at its end.
func (r ruleset) follow(chain string, jumps int) (expr.VerdictKind, error) {
	if jumps == 0 {
		return 0, fmt.Errorf("more than %d jumps", maxJumps)
	}
	rules, err := r.rules(chain)
	if err != nil {
		return 0, err
	}
	for _, rule := range rules {
		switch v := r.verdict(rule); v.Kind {
		case expr.VerdictJump, expr.VerdictGoto:
			below, err := r.follow(v.Chain, jumps-1)
			if err != nil || below != expr.VerdictReturn || v.Kind == expr.VerdictGoto {
				return below, err
			}
		case expr.VerdictAccept, expr.VerdictDrop, expr.VerdictReturn:
			return v.Kind, nil
		}
	}
	return expr.VerdictReturn, nil
}

// verdict of one rule; VerdictContinue when it does not concern every frame that
// crosses the bridge.
func (r ruleset) verdict(rule *nftables.Rule) expr.Verdict {
	next := expr.Verdict{Kind: expr.VerdictContinue}
	loaded := map[uint32]bool{} // registers that hold the name of the bridge
	for _, e := range rule.Exprs {
		switch e := e.(type) {
		case *expr.Verdict:
			return *e
		case *expr.Reject:
			return expr.Verdict{Kind: expr.VerdictDrop}
		case *expr.Target:
			if e.Name == "REJECT" {
				return expr.Verdict{Kind: expr.VerdictDrop}
			}
			return next
		case *expr.Counter, *expr.Log:
		case *expr.Match:
			if e.Name != "comment" && !isBridged(e) {
				return next
			}
		case *expr.Meta:
			loaded[e.Register] = namesBridge[e.Key]
		case *expr.Cmp:
			if !loaded[e.Register] || sameName(e.Data, r.bridge) != (e.Op == expr.CmpOpEq) {
				return next
			}
		default:
			return next
		}
	}
	return next
}

// namesBridge: to a bridged frame both interfaces are the bridge itself
// (linux/net/bridge/br_netfilter_hooks.c, br_nf_forward_ip).
var namesBridge = map[expr.MetaKey]bool{
	expr.MetaKeyIIFNAME: true, expr.MetaKeyOIFNAME: true, expr.MetaKeyBRIIIFNAME: true, expr.MetaKeyBRIOIFNAME: true,
}

// sameName: a rule's name ends with a zero byte, or is the beginning of a name ("br-*").
func sameName(data []byte, name string) bool {
	if i := bytes.IndexByte(data, 0); i >= 0 {
		return string(data[:i]) == name
	}
	return strings.HasPrefix(name, string(data))
}

// isBridged recognises `-m physdev --physdev-is-bridged` and nothing more (struct
// xt_physdev_info: names and masks of 64 bytes, invert, bitmask).
func isBridged(m *expr.Match) bool {
	const bridged = 4 // XT_PHYSDEV_OP_BRIDGED
	info, ok := m.Info.(*xt.Unknown)
	return ok && m.Name == "physdev" && len(*info) >= 66 && (*info)[64] == 0 && (*info)[65] == bridged
}
