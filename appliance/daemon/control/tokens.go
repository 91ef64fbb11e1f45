package control

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster"
	"bumpless/appliance/identity/enrolment"
	"bumpless/appliance/identity/pki"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// Lifetimes of a join token.
const defaultTokenLifetime, maxTokenLifetime = 24 * time.Hour, 7 * 24 * time.Hour

// createToken handles api.CreateToken.
func (b *Backend) createToken(ctx context.Context, by api.Caller, r api.TokenRequest) (api.NewToken, error) {
	if err := cmp.Or(mayReplaceByToken(b.Config.Current().Site, b.Self, r.Host), b.Cluster.RequireServer()); err != nil {
		return api.NewToken{}, err
	}
	if r.ValidS < 0 || r.ValidS > int(maxTokenLifetime.Seconds()) {
		return api.NewToken{}, api.Refusef(replicated.Malformed, "a token can be valid for at most 7 days")
	}
	state, err := b.Cluster.StateForRequest(ctx)
	if err != nil {
		return api.NewToken{}, err
	}
	add := replicated.AddToken{Role: replicated.Server, Replaces: r.Host}
	if account, known := b.Config.Current().User(by.Name); known {
		add.Account = pki.AccountHash(account)
	}
	if r.Witness {
		add.Role = replicated.Witness
	}
	if h, known := state.Hosts[r.Host]; known {
		if r.Witness && h.Role != replicated.Witness {
			return api.NewToken{}, api.Refusef(replicated.NotAllowed, "host %s is a server: omit --witness", r.Host)
		}
		add.Role = h.Role
	}
	token, err := b.newToken(add.Role)
	if err != nil {
		return api.NewToken{}, err
	}
	if r.Host != "" {
		vacate := api.MemberRequest{Host: r.Host, DiscardDisks: r.DiscardDisks, DryRun: r.DryRun}
		if _, err := b.replaceHost(ctx, by, vacate); err != nil {
			return api.NewToken{}, err
		}
	}
	c := replicated.Command{Version: replicated.CommandVersion, By: by.Requester(), AddToken: &add}
	lifetime := cmp.Or(time.Duration(r.ValidS)*time.Second, defaultTokenLifetime)
	add.Hash, add.ExpiresAtMs = token.Hash(), time.Now().Add(lifetime).UnixMilli()
	seal, err := b.authority().Sign(sealPurpose, sealed(add.Hash, add.Role, add.Replaces, add.ExpiresAtMs))
	if err != nil && !errors.Is(err, pki.ErrNoKey) { // without the key, the machine must bring its certificate
		return api.NewToken{}, err
	}
	add.Seal = base64.StdEncoding.EncodeToString(seal)
	own := replicated.Token{
		Hash: add.Hash, Role: add.Role, Replaces: add.Replaces, ExpiresAtMs: add.ExpiresAtMs, Seal: add.Seal, By: c.By,
		Account: add.Account,
	}
	created := api.NewToken{Token: describeToken(own)}
	if r.DryRun {
		add.Replaces = "" // the host is not vacant after a dry run
		return created, cluster.Refusal(replicated.Check(state, c).Err())
	}
	if err := b.ownTokens().add(own); err != nil {
		return api.NewToken{}, err
	}
	if err := b.Cluster.Submit(ctx, c); err != nil {
		return api.NewToken{}, err
	}
	created.Text = token.Text()
	return created, nil
}

// mayReplaceByToken refuses a token for the replacement of a host if no server would be left to accept the token.
func mayReplaceByToken(site config.Site, self, host string) error {
	servers := site.Servers()
	switch {
	case slices.Equal(servers, []string{host}):
		return api.Refusef(replicated.NotAllowed,
			"host %[1]s is the only server, and a token needs a server that keeps running: with `bumpless host token`, "+
				"add a second server, and a witness if there is none, and then replace %[1]s from the second server; "+
				"if the only server is dead, restore the site from a backup", host)
	case host == self && slices.Contains(servers, host):
		return api.Refusef(replicated.NotAllowed, "host %s cannot accept the token for its own replacement: "+
			"switch it off, and run the command on another server", host)
	}
	return nil
}

// newToken returns a token that pins this server.
func (b *Backend) newToken(role replicated.Role) (enrolment.Token, error) {
	server, err := b.enrolmentServer()
	if err != nil {
		return enrolment.Token{}, err
	}
	ca, err := server.Issuer(server.Pair.Leaf)
	if err != nil {
		return enrolment.Token{}, err
	}
	if _, err := b.authority().Issuer(); err != nil && pki.IsServer(server.Pair.Leaf) {
		return enrolment.Token{}, api.Refusef(replicated.NotAllowed,
			"host %s has not received the key of the site's CA yet: try again in a minute, or on another server",
			b.Self)
	}
	address, err := netip.ParseAddr(b.Config.Host(b.Self).LanA)
	return enrolment.NewToken(ca, b.Self, address, role == replicated.Witness), err
}

// checkCreator refuses an unused token whose creator has since lost the account or its password. Otherwise a dismissed
// engineer, or the thief of a laptop, would keep a way to become a server.
func checkCreator(site config.Site, t replicated.Token) error {
	account, _ := site.User(t.By.Name) // a missing account has another hash
	if t.UsedBy != "" || t.Account == "" || t.Account == pki.AccountHash(account) {
		return nil
	}
	return api.Refusef(replicated.NotAllowed,
		"the token has ended, because the account that has created it was removed or changed: "+
			"run `bumpless host token` on a server for a new token")
}

func describeToken(t replicated.Token) api.Token {
	return api.Token{
		ID: t.ID(), Role: string(t.Role), Replaces: t.Replaces, UsedBy: t.UsedBy,
		By:          api.Caller{Name: t.By.Name, Role: t.By.Role, Via: t.By.Via},
		ExpiresAtMs: t.ExpiresAtMs, Expired: t.Expired(time.Now().UnixMilli()),
	}
}

// listTokens handles api.ListTokens.
func (b *Backend) listTokens(ctx context.Context) ([]api.Token, error) {
	list := []api.Token{}
	for _, t := range b.Cluster.NewestState(ctx).Tokens {
		described := describeToken(t)
		described.Expired = described.Expired || checkCreator(b.Config.Current().Site, t) != nil
		list = append(list, described)
	}
	return list, nil
}

// cancelToken handles api.CancelToken.
func (b *Backend) cancelToken(ctx context.Context, by api.Caller, r api.CancelTokenRequest) (api.Accepted, error) {
	return b.changeMembers(ctx, by, api.MemberRequest{DryRun: r.DryRun},
		func(c *replicated.Command) (string, error) {
			c.CancelToken = &replicated.CancelToken{ID: r.ID}
			return "token " + r.ID + " is cancelled; a host that has joined with it stays a member", nil
		})
}

// incompleteAlarm returns the alarm of a site that has too few hosts for a failover.
func incompleteAlarm(s replicated.State) []api.Alarm {
	hosts, _ := statusLists(replicated.State{Hosts: s.Hosts}, agent.Summary{}, nil)
	lack, remedy := api.Incomplete(hosts)
	if remedy == "" { // the site is complete, or this host does not have the Raft log yet
		return nil
	}
	return []api.Alarm{api.NewAlarm(api.AlarmSiteIncomplete, api.Subject{}, lack+": "+remedy)}
}

// evenAlarm returns the alarm of a site whose last host adds no tolerance of failures.
func evenAlarm(s replicated.State) []api.Alarm {
	members := 0
	for name := range s.Hosts {
		if s.IsMember(name) {
			members++
		}
	}
	if members < 4 || members%2 == 1 {
		return nil
	}
	return []api.Alarm{api.NewAlarm(api.AlarmSiteEven, api.Subject{}, fmt.Sprintf("the site has %d hosts, and loses its "+
		"quorum if %d of them fail or are cut off: add or remove a witness", members, members/2))}
}
