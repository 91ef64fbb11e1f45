package relay

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// install adds the nftables rules and, on a router, the routes. It returns a function that removes them.
func (s *settings) install() (remove func() error, err error) {
	text, err := s.rules()
	if err != nil {
		return nil, err
	}
	if err := command(text, "nft", "-f", "-"); err != nil {
		return nil, err
	}
	if s.Transparent {
		for _, words := range s.routes() {
			err := command("", "ip", strings.Fields(words)...)
			if err != nil && !strings.Contains(err.Error(), "File exists") {
				return nil, errors.Join(err, removeRules(s.Intercept))
			}
		}
	}
	s.rule.mu.Lock()
	defer s.rule.mu.Unlock()
	s.rule.at = time.Time{} // invalidate the cached check
	return func() error { return removeRules(s.Intercept) }, nil
}

// removeRules removes the rules of the relay with the given intercept port. It succeeds if there are none.
func removeRules(intercept int) error {
	for _, f := range families {
		for _, words := range f.routes(intercept) { // only a relay on a router has these routes, so ignore errors
			_ = command("", "ip", strings.Fields(strings.Replace(words, " add ", " del ", 1))...)
		}
	}
	return command(fmt.Sprintf("table inet %[1]s%[2]d\ndelete table inet %[1]s%[2]d\n", rulesTable, intercept),
		"nft", "-f", "-")
}

// RemoveRules removes the nftables rules that killed relays have left behind. It keeps the rules of running relays, and
// returns an error if those are the only rules.
func RemoveRules() error {
	tables, err := output("", "nft", "list", "tables", "inet")
	if err != nil {
		return err
	}
	removed, running := 0, []string{}
	for _, intercept := range installed(tables) {
		if listens(intercept) {
			running = append(running, strconv.Itoa(intercept))
			continue
		}
		if err := removeRules(intercept); err != nil {
			return err
		}
		removed++
	}
	if removed == 0 && len(running) > 0 {
		return fmt.Errorf("a relay is running on this host (--intercept %s); stop it, and it removes its own rules",
			strings.Join(running, ", "))
	}
	return nil
}

// installed returns the intercept ports of all relays that have a table in the output of `nft list tables`.
func installed(tables string) (intercepts []int) {
	for _, word := range strings.Fields(tables) {
		if port, ours := strings.CutPrefix(word, rulesTable); ours {
			if n, err := strconv.ParseUint(port, 10, 16); err == nil {
				intercepts = append(intercepts, int(n))
			}
		}
	}
	return intercepts
}

// listens reports whether a process listens on the local TCP port.
func listens(port int) bool {
	l, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	if err == nil {
		l.Close()
	}
	return errors.Is(err, syscall.EADDRINUSE)
}

// ruleCheck caches the result of the last check for the relay's nftables rule.
type ruleCheck struct {
	wanted bool // the relay depends on the rule to receive migrations

	mu      sync.Mutex
	at      time.Time
	missing string
}

// ruleCheckInterval is how long a check of the rule is cached. Another program may remove the rule at any time.
const ruleCheckInterval = 2 * time.Second

// intercepts returns a description of the connections that are redirected to the relay, for its status. If the relay's
// nftables rule is not active, missing explains why.
func (s *settings) intercepts(now time.Time) (what []string, missing string) {
	for _, f := range s.forward {
		what = append(what, "what connects to "+f.listen)
	}
	if !s.rule.wanted {
		return what, ""
	}
	s.rule.mu.Lock()
	defer s.rule.mu.Unlock()
	if now.Sub(s.rule.at) > ruleCheckInterval {
		s.rule.at, s.rule.missing = now, ""
		tables, err := output("", "nft", "list", "tables", "inet")
		if err != nil {
			s.rule.missing = "cannot check whether migrations are redirected to this relay: " + err.Error()
		} else if !slices.Contains(installed(tables), s.Intercept) {
			s.rule.missing = "no rule is set in nftables, so migrations bypass this relay; restart the relay with --install"
		}
	}
	if s.rule.missing != "" {
		return what, s.rule.missing
	}
	for _, f := range families {
		if hosts := s.hostsIn(f); len(hosts) > 0 {
			what = append(what, fmt.Sprintf("migrations to %s, ports %s", strings.Join(hosts, ", "), s.portList()))
		}
	}
	return what, ""
}
