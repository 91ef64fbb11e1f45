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

// Two firewalls can filter bridged frames. The nftables family "bridge" sees all of them. If br_netfilter is active,
// the host's rules for forwarded IP packets also apply, and Docker sets their policy to drop.

// inspectFirewall checks whether nftables rules drop frames on the bridge. This covers iptables-nft. It does not
// cover iptables-legacy, whose rules have a different format.
func inspectFirewall(name string, settings driver.Bridge) (f Firewall) {
	ip, ip6 := netfilterActive(settings)
	if ip && legacyFilter() {
		f.NotChecked = "iptables-legacy has rules, which Bumpless cannot read: see `iptables-legacy -S FORWARD`"
	}
	conn, err := nftables.New()
	if err != nil {
		f.NotChecked = fmt.Sprintf("ask nftables for its rules: %v", err)
		return f
	}
	chains, err := conn.ListChains()
	if errors.Is(err, unix.EPROTONOSUPPORT) || errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EOPNOTSUPP) {
		return f // nftables is not built into the kernel or not loaded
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

// netfilterActive reports whether br_netfilter passes bridged IPv4 and IPv6 packets to the host's firewall, either by a
// global setting or by a setting of this bridge.
func netfilterActive(settings driver.Bridge) (ip, ip6 bool) {
	on := func(name string, own *driver.BridgeEnable) bool {
		b, err := os.ReadFile("/proc/sys/net/bridge/" + name)
		if err != nil {
			return false // br_netfilter is not loaded
		}
		return strings.TrimSpace(string(b)) != "0" || value(own) == driver.BridgeEnableEnabled
	}
	return on("bridge-nf-call-iptables", settings.NfCallIptables), on("bridge-nf-call-ip6tables",
		settings.NfCallIp6tables)
}

// legacyFilter reports whether iptables-legacy has a filter table.
func legacyFilter() bool {
	b, err := os.ReadFile("/proc/net/ip_tables_names")
	return err == nil && bytes.Contains(b, []byte("filter"))
}

// ruleset evaluates one nftables table for a frame that crosses the bridge.
type ruleset struct {
	bridge string
	rules  func(chain string) ([]*nftables.Rule, error)
}

// maxJumps is the maximum depth of jumps between chains, the same as the kernel's (NFT_JUMP_STACK_SIZE).
const maxJumps = 16

// drops reports whether the base chain drops an arbitrary frame that crosses the bridge. It ignores rules with
// further conditions, such as an address, because they affect only some frames.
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

// follow evaluates a chain and returns its verdict: accept, drop, or return if it reaches the end.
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

// verdict returns the verdict of one rule, or VerdictContinue if the rule does not match every bridged frame.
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

// namesBridge lists the meta keys whose value is the bridge's name. For a bridged frame, both the input and the
// output interface are the bridge itself (linux/net/bridge/br_netfilter_hooks.c, br_nf_forward_ip).
var namesBridge = map[expr.MetaKey]bool{
	expr.MetaKeyIIFNAME: true, expr.MetaKeyOIFNAME: true, expr.MetaKeyBRIIIFNAME: true, expr.MetaKeyBRIOIFNAME: true,
}

// sameName reports whether a rule's interface name matches name. A NUL-terminated name must match exactly, and any
// other is a prefix ("br-*").
func sameName(data []byte, name string) bool {
	if i := bytes.IndexByte(data, 0); i >= 0 {
		return string(data[:i]) == name
	}
	return strings.HasPrefix(name, string(data))
}

// isBridged reports whether m is exactly `-m physdev --physdev-is-bridged`. In struct xt_physdev_info, 64 bytes of
// names and masks are followed by the fields invert and bitmask.
func isBridged(m *expr.Match) bool {
	const bridged = 4 // XT_PHYSDEV_OP_BRIDGED
	info, ok := m.Info.(*xt.Unknown)
	return ok && m.Name == "physdev" && len(*info) >= 66 && (*info)[64] == 0 && (*info)[65] == bridged
}
