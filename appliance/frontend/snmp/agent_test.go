package snmp

import (
	"bytes"
	"crypto/aes"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/gosnmp/gosnmp"

	"bumpless/appliance/api"
	"bumpless/appliance/api/apitest"
	"bumpless/appliance/api/openapi"
	"bumpless/appliance/config"
	"bumpless/appliance/frontend"
	"bumpless/migrate/listener"
)

const testBoots = 7

var manager = netip.MustParseAddr("192.0.2.1")

func newUser(t testing.TB, u config.SNMPUser, authentication, privacy string) User {
	user, err := NewUser(u, EngineID("north", "host-a"), authentication, privacy)
	if err != nil {
		t.Fatal(err)
	}
	return user
}

func testAgent(t testing.TB) *agent {
	views := frontend.NewViews()
	views.Set(apitest.View())
	return newAgent(Settings{
		Site: "north", Host: "host-a", EngineID: EngineID("north", "host-a"),
		Users: []User{newUser(t, config.SNMPUser{Name: "noc"}, "authentication", "privacy-passphrase")},
	}, testBoots, views, func(listener.Refusals) {})
}

type editor = func(*gosnmp.SnmpPacket, *gosnmp.UsmSecurityParameters)

var lastID uint32

// request returns a request for the site's name. edit may be nil.
func request(t testing.TB, a *agent, edit editor) []byte {
	lastID++
	u := a.users["noc"].parameters(a.settings.EngineID)
	u.AuthoritativeEngineBoots, u.AuthoritativeEngineTime = a.boots, a.engineTime()
	u.PrivacyParameters = []byte("saltsalt")
	p := &gosnmp.SnmpPacket{
		Version: gosnmp.Version3, SecurityModel: gosnmp.UserSecurityModel, SecurityParameters: u,
		MsgFlags: gosnmp.AuthPriv | gosnmp.Reportable, MsgID: lastID, RequestID: lastID, PDUType: gosnmp.GetRequest,
		Variables: names(siteGroup.oidOf(0).child(0)),
	}
	if edit != nil {
		edit(p, u)
	}
	message, err := p.MarshalMsg()
	if err != nil {
		t.Fatal(err)
	}
	return message
}

func names(oids ...oid) (list []gosnmp.SnmpPDU) {
	for _, o := range oids {
		list = append(list, gosnmp.SnmpPDU{Name: o.String(), Type: gosnmp.Null})
	}
	return list
}

func discovery(p *gosnmp.SnmpPacket, _ *gosnmp.UsmSecurityParameters) {
	p.MsgFlags, p.SecurityParameters, p.Variables = gosnmp.Reportable, &gosnmp.UsmSecurityParameters{}, nil
}

func bulk(p *gosnmp.SnmpPacket, _ *gosnmp.UsmSecurityParameters) {
	p.PDUType, p.MaxRepetitions, p.Variables = gosnmp.GetBulkRequest, 1<<31-1, names(module)
}

func decode(t testing.TB, a *agent, message []byte) *gosnmp.SnmpPacket {
	t.Helper()
	p, err := (&gosnmp.GoSNMP{
		Version: gosnmp.Version3, SecurityModel: gosnmp.UserSecurityModel, MsgFlags: gosnmp.AuthPriv,
		SecurityParameters: a.users["noc"].parameters(a.settings.EngineID),
	}).SnmpDecodePacket(bytes.Clone(message))
	if err != nil {
		t.Fatalf("cannot decode the answer %x: %v", message, err)
	}
	return p
}

func ask(t testing.TB, a *agent, edit editor) *gosnmp.SnmpPacket {
	t.Helper()
	return decode(t, a, a.answer(request(t, a, edit), manager))
}

func TestOnlyAuthenticEncryptedAndTimelyRequestsAreAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, wrong := testAgent(t), newUser(t, config.SNMPUser{}, "something else", "something else")
		time.Sleep(time.Hour)
		type packet = gosnmp.SnmpPacket
		type usm = gosnmp.UsmSecurityParameters
		const silence, answered fault = -1, 0
		for name, test := range map[string]struct {
			edit editor
			want fault
		}{
			"correct":           {nil, answered},
			"150 s early":       {func(_ *packet, u *usm) { u.AuthoritativeEngineTime += 150 }, answered},
			"151 s early":       {func(_ *packet, u *usm) { u.AuthoritativeEngineTime += 151 }, notInTimeWindow},
			"151 s late":        {func(_ *packet, u *usm) { u.AuthoritativeEngineTime -= 151 }, notInTimeWindow},
			"earlier boot":      {func(_ *packet, u *usm) { u.AuthoritativeEngineBoots-- }, notInTimeWindow},
			"discovery":         {discovery, unknownEngine},
			"other engine":      {func(_ *packet, u *usm) { u.AuthoritativeEngineID = "other" }, unknownEngine},
			"unknown user":      {func(_ *packet, u *usm) { u.UserName = "eva" }, unknownUser},
			"wrong digest":      {func(_ *packet, u *usm) { u.SecretKey = wrong.AuthenticationKey }, wrongDigest},
			"weaker hash":       {func(_ *packet, u *usm) { u.AuthenticationProtocol = gosnmp.MD5 }, wrongDigest},
			"wrong privacy key": {func(_ *packet, u *usm) { u.PrivacyKey = wrong.PrivacyKey }, decryptionError},
			"no privacy":        {func(p *packet, _ *usm) { p.MsgFlags &^= 2 }, unsupportedLevel},
			"no authentication": {func(p *packet, _ *usm) { p.MsgFlags = gosnmp.Reportable }, unsupportedLevel},
			"privacy alone":     {func(p *packet, _ *usm) { p.MsgFlags &^= 1 }, silence},
			"not reportable":    {func(p *packet, _ *usm) { p.MsgFlags = gosnmp.NoAuthNoPriv }, silence},
			"other model":       {func(p *packet, _ *usm) { p.SecurityModel = 2 }, silence},
			"a response":        {func(p *packet, _ *usm) { p.PDUType = gosnmp.GetResponse }, silence},
			"v2c":               {func(p *packet, _ *usm) { p.Version, p.Community = gosnmp.Version2c, "public" }, silence},
			"v1":                {func(p *packet, _ *usm) { p.Version, p.Community = gosnmp.Version1, "public" }, silence},
		} {
			answer := a.answer(request(t, a, test.edit), manager)
			if answer == nil || test.want == silence {
				if answer != nil || test.want != silence {
					t.Errorf("%s: the answer is %x; want the result %d", name, answer, test.want)
				}
				continue
			}
			kind, flags, object := gosnmp.Report, gosnmp.NoAuthNoPriv, usmStatsOID.child(uint32(test.want), 0)
			switch test.want {
			case answered:
				kind, flags, object = gosnmp.GetResponse, gosnmp.AuthPriv, siteGroup.oidOf(0).child(0)
			case notInTimeWindow:
				flags = gosnmp.AuthNoPriv
			}
			p := decode(t, a, answer)
			if p.PDUType != kind || p.MsgFlags != flags || p.MsgID != lastID || p.Variables[0].Name != object.String() ||
				bytes.Contains(answer, []byte("north")) {
				t.Errorf("%s: the answer is %v %v %v; want %v %v %v", name, p.PDUType, p.MsgFlags, p.Variables, kind, flags, object)
			}
		}
		if p := ask(t, a, discovery); p.RequestID != lastID {
			t.Errorf("the report has the request ID %d; want %d", p.RequestID, lastID)
		}
	})
}

func TestNoSaltIsRepeated(t *testing.T) {
	a := testAgent(t)
	message, salts := request(t, a, nil), map[string]bool{"saltsalt": true}
	for range 10 {
		p := decode(t, a, a.answer(message, manager))
		salts[string(p.SecurityParameters.(*gosnmp.UsmSecurityParameters).PrivacyParameters)] = true
	}
	if len(salts) != 11 {
		t.Errorf("a request and 10 answers have %d salts; want 11", len(salts))
	}
}

func TestAFloodIsNotAmplifiedAndLocksNoManagerOut(t *testing.T) {
	for name, edit := range map[string]editor{"discovery": discovery, "replay": bulk} {
		synctest.Test(t, func(t *testing.T) {
			a := testAgent(t)
			message, received, sent := request(t, a, edit), 0, 0
			a.answer(message, manager)
			ask(t, a, nil)
			for i := range 1000 {
				received += len(message)
				sent += len(a.answer(message, netip.AddrFrom4([4]byte{198, 51, byte(i >> 8), byte(i)})))
				if i%50 == 0 {
					ask(t, a, discovery)
					ask(t, a, bulk)
				}
			}
			if sent > received+maxCredit {
				t.Errorf("%s: the agent has sent %d bytes for %d", name, sent, received)
			}
		})
	}
}

func TestResponsesKeepToTheSizeLimit(t *testing.T) {
	a := testAgent(t)
	for limit, want := range map[uint32]int{484: 484, 65507: maxBulkResponse} {
		answer := a.answer(request(t, a, func(p *gosnmp.SnmpPacket, u *gosnmp.UsmSecurityParameters) {
			bulk(p, u)
			p.MsgMaxSize = limit
		}), manager)
		if p := decode(t, a, answer); len(answer) > want || len(answer) < want/2 || p.Error != gosnmp.NoError {
			t.Errorf("get-bulk with the limit %d gives %d bytes and %v", limit, len(answer), p.Error)
		}
	}
	p := ask(t, a, func(p *gosnmp.SnmpPacket, _ *gosnmp.UsmSecurityParameters) {
		p.MsgMaxSize, p.Variables = 484, slices.Repeat(p.Variables, 30)
	})
	if p.Error != gosnmp.TooBig || len(p.Variables) != 0 {
		t.Errorf("a large get gives %v with %d variables; want tooBig", p.Error, len(p.Variables))
	}
}

func TestGetBulkInterleavesItsRepetitions(t *testing.T) {
	p := ask(t, testAgent(t), func(p *gosnmp.SnmpPacket, _ *gosnmp.UsmSecurityParameters) {
		p.PDUType, p.NonRepeaters, p.MaxRepetitions = gosnmp.GetBulkRequest, 1, 2
		p.Variables = names(siteGroup.oid, hostTable.oidOf(0), guestTable.oidOf(0), oid{2, 0})
	})
	var got string
	for _, v := range p.Variables {
		value, _ := v.Value.([]byte)
		got += fmt.Sprintf("%s,", value)
	}
	if want := "north,host-a,main1,,host-b,main2,,"; got != want || p.Variables[3].Type != gosnmp.EndOfMibView {
		t.Errorf("get-bulk gives %s; want %s", got, want)
	}
}

func TestAnOldViewShowsNothingAsHealthy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := testAgent(t)
		value := func(g *group, column int, index oid) gosnmp.SnmpPDU {
			return ask(t, a, func(p *gosnmp.SnmpPacket, _ *gosnmp.UsmSecurityParameters) {
				p.Variables = names(g.oidOf(column).child(index...))
			}).Variables[0]
		}
		const unknown, no, yes = 1, 2, 3
		state := func() []any { // current, the number of urgent alarms, reachable
			return []any{value(siteGroup, 2, oid{0}).Value, value(siteGroup, 6, oid{0}).Type,
				value(hostTable, 3, nameIndex("host-b")).Value}
		}
		if got, want := state(), []any{yes, gosnmp.Gauge32, yes}; !slices.Equal(got, want) {
			t.Errorf("a fresh view gives %v; want %v", got, want)
		}
		time.Sleep(api.ViewLifetime)
		if got, want := state(), []any{no, gosnmp.NoSuchInstance, unknown}; !slices.Equal(got, want) {
			t.Errorf("an old view gives %v; want %v", got, want)
		}
		a.views = frontend.NewViews()
		if got, want := state(), []any{no, gosnmp.NoSuchInstance, nil}; !slices.Equal(got, want) {
			t.Errorf("no view gives %v; want %v", got, want)
		}
		ask(t, a, bulk)
	})
}

func TestIndexesDoNotDependOnOtherRows(t *testing.T) {
	instances := func(v api.View) map[string]any {
		all := map[string]any{}
		for _, in := range newTree(source{frontend.Snapshot{View: &v, Fresh: true}, testAgent(t)}) {
			if b, _ := in.binding(); in.column.timeless && strings.HasPrefix(b.Name, module.String()) {
				all[b.Name] = b.Value
			}
		}
		return all
	}
	v := apitest.View()
	before := instances(v)
	v.Guests = append([]api.Guest{{Name: "a"}}, v.Guests...)
	v.Hosts = append([]api.HostStatus{{Name: "a"}}, v.Hosts...)
	v.Paths = append([]api.HostPaths{{Host: "a", Paths: make([]api.PathStatus, 2)}}, v.Paths...)
	v.Alarms, v.Suppressed = append(v.Suppressed, api.Alarm{ID: "a"}), v.Alarms
	after := instances(v)
	for name, want := range before {
		if after[name] != want {
			t.Errorf("%s has changed from %v to %v", name, want, after[name])
		}
	}
}

func TestTwoAlarmsWithOneHashBothHaveARow(t *testing.T) {
	seen, v := map[uint32]api.Alarm{}, api.View{}
	for i := int64(0); v.Alarms == nil; i++ { // about 60000 rounds
		a := api.Alarm{ID: "x", Subject: api.Subject{Component: fmt.Sprint(i)}, SinceMs: i}
		if older, collides := seen[alarmIndex(a)]; collides {
			v.Alarms = []api.Alarm{a, older}
		}
		seen[alarmIndex(a)] = a
	}
	rows, hash := alarmRows(source{Snapshot: frontend.Snapshot{View: &v}}), alarmIndex(v.Alarms[0])
	if len(rows) != 2 || rows[0].data != v.Alarms[1] || rows[0].index[0] != hash || rows[1].index[0] != hash+1 {
		t.Errorf("the rows are %v; want the older alarm at %d, and the other alarm after it", rows, hash)
	}
}

func TestTextIsCleanedAndCut(t *testing.T) {
	got := printable("a\x1b[2J\n\xff\u202e" + strings.Repeat("é", 200))
	if !strings.HasPrefix(got, "a [2J \uFFFD é") || len(got) > maxText || !utf8.ValidString(got) {
		t.Errorf("printable() = %q", got)
	}
}

func TestEnumerationsHaveEveryValueOfTheAPI(t *testing.T) {
	var description struct {
		Components struct {
			Schemas map[string]struct{ Enum []string }
		}
	}
	if err := json.Unmarshal([]byte(openapi.Description), &description); err != nil {
		t.Fatal(err)
	}
	for schema, c := range map[string]column{
		"Priority": alarmTable.columns[2], "health.State": hostTable.columns[4], "Condition": guestTable.columns[4],
		"GroupState": bayTable.columns[1],
	} {
		for _, value := range description.Components.Schemas[schema].Enum[1:] { // the first value is empty
			if !slices.Contains(c.syntax.values, value) {
				t.Errorf("the column %s lacks the value %s of %s; add it at the end", c.name, value, schema)
			}
		}
	}
}

// Trap receivers are configured with the engine ID, so it must never change.
func TestEngineID(t *testing.T) {
	if got, want := hex.EncodeToString(EngineID("north", "host-a")), "80007ed9059e7dc82b1ea081e0"; got != want {
		t.Errorf("EngineID() = %s; want %s", got, want)
	}
}

func FuzzAnswer(f *testing.F) {
	a := testAgent(f)
	for _, edit := range []editor{nil, discovery, bulk} {
		f.Add(request(f, a, edit))
	}
	f.Fuzz(func(t *testing.T, message []byte) {
		if answer := a.answer(message, manager); len(answer) > maxMessage {
			t.Errorf("the answer has %d bytes", len(answer))
		}
	})
}

// FuzzAuthenticRequest encrypts and signs its input as a scoped PDU, which a mutation of a whole message never
// achieves.
func FuzzAuthenticRequest(f *testing.F) {
	a := testAgent(f)
	for _, kind := range []gosnmp.PDUType{gosnmp.GetRequest, gosnmp.GetNextRequest, gosnmp.GetBulkRequest, gosnmp.SetRequest} {
		message := request(f, a, func(p *gosnmp.SnmpPacket, _ *gosnmp.UsmSecurityParameters) {
			p.MsgFlags, p.PDUType, p.MaxRepetitions = gosnmp.NoAuthNoPriv, kind, 3
		})
		h, err := parseHeader(message)
		if err != nil {
			f.Fatal(err)
		}
		if p := decode(f, a, a.answer(authentic(a, h.data.Value), manager)); p.PDUType != gosnmp.GetResponse {
			f.Fatalf("a seed gets a %v; want a response", p.PDUType)
		}
		f.Add(h.data.Value)
	}
	f.Fuzz(func(t *testing.T, scoped []byte) {
		if answer := a.answer(authentic(a, scoped[:min(len(scoped), maxMessage)]), manager); len(answer) > maxMessage {
			t.Errorf("the answer has %d bytes", len(answer))
		}
	})
}

// authentic returns a message whose scoped PDU has the given content.
func authentic(a *agent, scoped []byte) []byte {
	tlv := func(tag byte, parts ...[]byte) []byte {
		value := slices.Concat(parts...)
		return append([]byte{tag, 0x82, byte(len(value) >> 8), byte(len(value))}, value...)
	}
	word := func(n uint32) []byte { return binary.BigEndian.AppendUint32(nil, n) }
	u, boots, now, salt := a.users["noc"], word(a.boots), word(a.engineTime()), []byte("saltsalt")
	block, _ := aes.NewCipher(u.PrivacyKey) // the key has 16 bytes
	data, feedback := tlv(tagSequence, scoped), slices.Concat(boots, now, salt)
	for part := range slices.Chunk(data, aes.BlockSize) { // CFB, as in RFC 3826
		block.Encrypt(feedback, feedback)
		subtle.XORBytes(part, part, feedback)
		copy(feedback, part)
	}
	build := func(digest []byte) []byte {
		return tlv(tagSequence, tlv(tagInteger, word(3)),
			tlv(tagSequence, tlv(tagInteger, word(1)), tlv(tagInteger, word(1500)), tlv(tagOctets, []byte{7}),
				tlv(tagInteger, word(3))),
			tlv(tagOctets, tlv(tagSequence, tlv(tagOctets, a.settings.EngineID), tlv(tagInteger, boots), tlv(tagInteger, now),
				tlv(tagOctets, []byte(u.Name)), []byte{tagOctets, byte(len(digest))}, digest, tlv(tagOctets, salt))),
			tlv(tagOctets, data))
	}
	mac := hmac.New(sha256.New, u.AuthenticationKey)
	mac.Write(build(make([]byte, 24)))
	return build(mac.Sum(nil)[:24])
}

func TestEveryRefusedRequestIsCountedButNoDiscovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, reports := testAgent(t), make(chan listener.Refusals, 100)
		a.refused = func(r listener.Refusals) { reports <- r }
		for range 100 {
			a.answer(request(t, a, discovery), manager)
			a.answer(request(t, a, func(_ *gosnmp.SnmpPacket, u *gosnmp.UsmSecurityParameters) { u.UserName = "x" }), manager)
		}
		time.Sleep(time.Hour)
		n, sum := len(reports), 0
		for range n {
			sum += (<-reports).Count
		}
		if n > 10 || sum != 100 {
			t.Errorf("%d reports count %d refusals; want a few reports of 100", n, sum)
		}
	})
}
