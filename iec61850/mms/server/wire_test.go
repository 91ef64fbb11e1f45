package server_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/iec61850/mms/server"
)

func TestVariantsOfTheAssociation(t *testing.T) {
	for _, c := range []struct {
		name         string
		setup        func(*wire)
		replacements []string
	}{
		{"typical", nil, nil},
		{"TPDUs of 1024 bytes", func(w *wire) { w.tpduSize = 1024 }, []string{"c0[0d]", "c0[0a]", "c1[0001]", "c1[0000]"}},
		{"TPDUs of 128 bytes", func(w *wire) { w.tpduSize = 128 }, []string{"c0[0d]", "c0[07]"}},
		{"no transport parameters", nil, []string{"c0[0d] c2[0001] c1[0001]", ""}},
		{"class 4 and an unknown parameter", nil, []string{"e0 0000 0001 00", "e1 0000 0001 40 c6[01]"}},
		{"no selectors", nil, []string{
			"33[0001]", "", "34[0001]", "", "81{00000001}", "", "82{00000001}", "", "83{00000001}", "",
		}},
		{"no AP titles", nil, []string{titles, ""}},
		{"session version 1", nil, []string{"16[02]", "16[01]"}},
		{"session versions 1 and 2", nil, []string{"0d[" + sessionTerms, "0d[01[0a[00]] 05[16[03]] 14[0002]"}},
		{"extended user data", nil, []string{"33[0001] 34[0001] c1[", "34[0001] c2[", titles, titles + "9d{" +
			strings.Repeat("41", 600) + "}"}},
		{"padded lengths", func(w *wire) { w.form = padded }, nil},
		{"indefinite lengths", func(w *wire) { w.form = indefinite }, nil},
		{"other context numbers", func(w *wire) { w.context = "05" }, []string{"02{01}", "02{07}", "02{03}", "02{05}"}},
		{"a third context", nil, []string{
			"a4{30{", "a4{30{02{09} 06{2a03} 30{06{5101}}} 30{", "a5{", "a5{30{80{02} 82{01}}",
		}},
		{"optional presentation and ACSE fields", nil, []string{
			"a2{81{", "a2{80{0780} 81{", contexts, contexts + "88{0600}", "60{", "60{80{0780}",
			"be{28{02{03} a0{a8", "be{28{06{5101} 02{03} a0{a8",
		}},
		{"10 outstanding requests, nesting 5, other building blocks", nil, []string{
			initiate, "a8{80{0186a0} 81{0a} 82{0a} 83{05} a4{80{01} 81{053e00} 82{03ee1c00000408000079ef18}}}",
			"83{0a} a4{80{01} 81{05f100}", "83{05} a4{80{01} 81{053000}",
		}},
		{"no PDU size and no nesting", nil, []string{"a8{80{00fde8} 81{05} 82{05} 83{0a}", "a8{81{05} 82{05}"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			run(t, func(f *fixture) {
				w := f.wire()
				if c.setup != nil {
					c.setup(w)
				}
				w.associate(c.replacements...)
				w.send(read(list("GGIO1$ST$Ind1$stVal")))
				w.expect(results("83{00}"))
				w.send(request("a1{a0{80{00}} a1{81'LD0'}}"))
				if n := len(w.receive()); n < 4000 {
					t.Errorf("the list of names has %d bytes", n)
				}
			})
		})
	}
}

func refusal(diagnostic, information string) string {
	return "0c[11[01] 32[02 30{83{00000001} a5{" + accepted + accepted + "} 61{30{02{01} a0{61{" + contextName +
		" a2{02{01}} a3{a1{02{" + diagnostic + "}}}" + information + "}}}}}]]"
}

func TestRefusedAssociations(t *testing.T) {
	const password = titles + "8a{0780} 8b{520301} ac{80'%s'}"
	for _, c := range []struct{ name, old, new, want string }{
		{"wrong password", titles, fmt.Sprintf(password, "wrong"), refusal("0d", "")},
		{"right password", titles, fmt.Sprintf(password, "right"), acceptSPDU},
		{"tiny PDUs", "80{00fde8}", "80{20}", refusal("01", "be{28{02{03} a0{aa{a0{88{02}}}}}}")},
		{"another application", "28ca220203", "2a03", "0c[11[01] 32[00]]"},
		{"no MMS context", "28ca220201", "2a03", "0c[11[01] 32[00]]"},
		{"MMS before the association", connectSPDU, "0100 0100 61{30{02{03} a0{a0{02{01} 82{}}}}}", "0c[11[01] 32[00]]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.authenticate = func(client server.Client) error {
					if strings.Contains(c.name, "password") && client.Password != "right" {
						return errors.New("wrong password")
					}
					return nil
				}
				w := f.wire()
				w.connect(strings.NewReplacer(c.old, c.new))
				if w.equal(w.receive(), c.want); c.want != acceptSPDU {
					w.expectClosed()
				}
			})
		})
	}
}

const (
	zeroTime = "91{0000000000000000}"
	ind1     = "a2{83{00} 84{030000}" + zeroTime + "}"
	noObject = "87{02}"
	urcbType = "a2{a1{30{80'RptID' a1{8a{ff7f}}} 30{80'RptEna' a1{83{}}} 30{80'Resv' a1{83{}}}" +
		"30{80'DatSet' a1{8a{ff7f}}} 30{80'ConfRev' a1{86{20}}} 30{80'OptFlds' a1{84{f6}}} 30{80'BufTm' a1{86{20}}}" +
		"30{80'SqNum' a1{86{08}}} 30{80'TrgOps' a1{84{fa}}} 30{80'IntgPd' a1{86{20}}} 30{80'GI' a1{83{}}}}}"
)

func selecting(item, access string) string {
	return "a0{30{a0{" + name(item) + "} a5{" + access + "}}}"
}

type step struct{ name, request, want string }

// services are valid requests, which change nothing.
var services = []step{
	{"identify", request("82{}"), response("a2{80'V' 81'P' 82'1'}")},
	{"status", request("80{00}"), response("a0{80{00} 81{00}}")},
	{"largest invoke ID", "a0{02{00ffffffff} 80{ff}}", "a1{02{00ffffffff} a0{80{00} 81{00}}}"},
	{"domains", request("a1{a0{80{09}} a1{80{}}}"), response("a1{a0{1a'LD0'} 81{00}}")},
	{"domains after the last", request("a1{a0{80{09}} a1{80{}} 82'LD0'}"), response("a1{a0{} 81{00}}")},
	{"data sets", request("a1{a0{80{02}} a1{81'LD0'}}"), response("a1{a0{1a'LLN0$Many' 1a'LLN0$Two'} 81{00}}")},
	{
		"variables after an unknown name", request("a1{a0{80{00}} a1{81'LD0'} 82'LLN0$ST$Mod$r'}"),
		response("a1{a0{1a'LLN0$ST$Mod$stVal' 1a'LLN0$ST$Mod$t'} 81{00}}"),
	},
	{"journals", request("a1{a0{80{08}} a1{81'LD0'}}"), response("a1{a0{} 81{00}}")},
	{"variables of the VMD", request("a1{a0{80{00}} a1{80{}}}"), response("a1{a0{} 81{00}}")},
	{"data sets of the association", request("a1{a0{80{02}} a1{82{}}}"), response("a1{a0{} 81{00}}")},
	{"type of a block", request("a6{a0{" + name("LLN0$RP$U01") + "}}"), response("a6{80{00} a2{" + urcbType + "}}")},
	{
		"members", request("ac{" + name("LLN0$Two") + "}"),
		response("ac{80{00} a1" + list("GGIO1$ST$Ind1", "GGIO1$ST$IntIn1$stVal")[2:] + "}"),
	},
	{
		"several variables",
		read(list("GGIO1$ST$Ind1", "GGIO1$ST$None", "GGIO1$CF$SPCSO1$ctlModel", "", "LLN0$RP$U01$GI$x")),
		results(ind1 + "80{0a} 85{04} 80{0a} 80{0a}"),
	},
	{"functional constraint", read(list("GGIO1$CF")), results("a2{a2{85{04} 86{2710}}}")},
	{"other scopes", read("a0{30{a0{80'LLN0'}} 30{a0{82'LLN0'}}}"), results("80{0a} 80{0a}")},
	{"address", read("a0{30{a1{80{01}}}}"), results("80{09}")},
	{"data set", read("a1{" + name("LLN0$Two") + "}"), results(ind1 + "85{00}")},
	{"without the specification", request("a4{80{00} a1{" + list("LLN0$RP$U01$GI") + "}}"), results("83{00}")},
	{"component", read(selecting("GGIO1$ST$Ind1", "81'q'")), results("84{030000}")},
	{"nested component", read(selecting("GGIO1", "a0{80'ST' 30{a0{80'Ind1' 30{81'stVal'}}}}")), results("83{00}")},
	{"two components", read(selecting("GGIO1$ST$Ind1", "81't' 81'stVal'")), results("a2{" + zeroTime + "83{00}}")},
	{"named component", read(selecting("GGIO1$ST$Ind1", "a5{80'x' 81'stVal'}")), results("83{00}")},
	{"unknown component", read(selecting("GGIO1$ST$Ind1", "81'x'")), results("80{0a}")},
	{"index", read(selecting("GGIO1$ST$Ind1", "82{00}")), results("80{09}")},
	{
		"buffered block", read(list("LLN0$BR$B02")),
		results("a2{8a'LD0/LLN0$BR$B02' 83{00} 8a'LD0/LLN0$Two' 86{01} 84{065300} 86{00} 86{00} 84{026c} 86{00} 83{00}" +
			"83{00} 89{0000000000000000} 8c{000000000000} 85{00}}"),
	},
	{
		"refused writes",
		write("83{01} 83{01} 86{01} 85{ff} 8a'LD0/LLN0$None' a2{} 86{0100000000} 8b{00}", "GGIO1$ST$Ind1$stVal", "None",
			"LLN0$RP$U01$ConfRev", "LLN0$RP$U01$BufTm", "LLN0$RP$U01$DatSet", "LLN0$RP$U01", "LLN0$RP$U01$IntgPd",
			"LLN0$RP$U01$GI"),
		response("a5{80{03} 80{0a} 80{03} 80{07} 80{0b} 80{03} 80{0b} 80{07}}"),
	},
	{
		"write to a data set", request("a5{a1{" + name("LLN0$Two") + "} a0{" + ind1 + "85{00}}}"),
		response("a5{80{03} 80{03}}"),
	},
	{"write to a component", request("a5{" + selecting("LLN0$RP$U02", "81'Resv'") + "a0{83{00}}}"), response("a5{81{}}")},
}

// mistakes are requests that fail as a whole.
var mistakes = []step{
	{"unknown domain", request("a1{a0{80{00}} a1{81'LD1'}}"), failure(noObject)},
	{"type of an unknown variable", request("a6{a0{" + name("LLN0$RP$U03") + "}}"), failure(noObject)},
	{"type of an address", request("a6{a1{80{01}}}"), failure("87{01}")},
	{"members of an unknown data set", request("ac{82'Two'}"), failure(noObject)},
	{"unknown data set", read("a1{" + name("LLN0$None") + "}"), failure(noObject)},
	{"response above the PDU size", read(list(slices.Repeat([]string{"GGIO2"}, 100)...)), failure("84{03}")},
	{"define a data set", request("ab{" + name("LLN0$New") + list("GGIO1") + "}"), "a4{80{07} 81{01}}"},
	{"file directory", request("bf4d00"), "a4{80{07} 81{01}}"},
	{"modifier", request("30{} 82{}"), "a4{80{07} 81{02}}"},
	{"no service", request(""), "a4{80{07} 81{04}}"},
	{"empty read", request("a4{}"), "a4{80{07} 81{04}}"},
	{"fewer values than variables", write("83{01}", "a", "b"), "a4{80{07} 81{04}}"},
	{"deep alternate access", read(selecting("GGIO1", strings.Repeat("a0{80'a' 30{", 10)+strings.Repeat("}}", 10))),
		"a4{80{07} 81{08}}"},
	{"too many variables", read(list(slices.Repeat([]string{"a"}, 1025)...)), "a4{80{07} 81{09}}"},
	{"no invoke ID", "a0{82{}}", "a4{85{01}}"},
	{"a response", response("a5{81{}}"), "a4{85{00}}"},
	{"a second initiate", initiate, "a4{85{02}}"},
	{"cancel", "85{07}", "a7{80{07} a1{a0{8a{01}}}}"},
}

func TestServices(t *testing.T) {
	for _, form := range []lengths{shortest, padded, indefinite} {
		for _, s := range slices.Concat(services, mistakes) {
			t.Run(fmt.Sprint(s.name, form), func(t *testing.T) {
				run(t, func(f *fixture) {
					w := f.wire().associate()
					w.form = form
					w.send(s.request)
					w.expect(s.want)
					w.send("a4{85{00}}") // a reject gets no answer, and the association goes on
					w.send(services[0].request)
					w.expect(services[0].want)
				})
			})
		}
	}
}

func TestRequestsAcrossAndWithinSegments(t *testing.T) {
	run(t, func(f *fixture) {
		w := f.wire().associate()
		var all []byte
		for _, s := range services {
			all = append(all, w.message(w.envelope(s.request))...)
			all = append(all, tpkt([]byte{2, 0xf0, 0})...)
		}
		for _, size := range []int{len(all), 1, 5} {
			go func() {
				for chunk := range slices.Chunk(all, size) {
					w.conn.Write(chunk) // if it fails, an answer is missing
				}
			}()
			for _, s := range services {
				w.expect(s.want)
			}
			time.Sleep(time.Second)
		}
	})
}

// session does what a gateway and an operator do, from the first read to the release.
func (w *wire) session() {
	w.Helper()
	for _, s := range services {
		w.send(s.request)
		w.expect(s.want)
	}
	w.send(request("a4{80{01} a1{a1{" + name("LLN0$Two") + "}}}"))
	w.expect(response("a4{a0{a1{" + name("LLN0$Two") + "}} a1{" + ind1 + "85{00}}}"))
	for _, long := range []string{
		request("a1{a0{80{00}} a1{81'LD0'}}"), request("a6{a0{" + name("LLN0") + "}}"), read(list("LLN0", "GGIO1")),
	} {
		w.send(long)
		w.receive()
	}

	const u = "LLN0$RP$U01$"
	w.send(write("83{01} 8a'LD0/LLN0$Two' 84{067f80} 84{0264} 83{01}",
		u+"Resv", u+"DatSet", u+"OptFlds", u+"TrgOps", u+"RptEna"))
	w.expect(response("a5{81{} 81{} 81{} 81{} 81{}}"))
	w.send(write("83{01}", u+"GI"))
	w.expect(response("a5{81{}}"))
	// The fake clock starts on 2000-01-01, which is day 5844 (0x16d4) of MMS.
	const header = "a3{a0{a1{80'RPT'} a0{8a'LD0/LLN0$RP$U01' 84{067c80} 86{%02x} 8c{0000000016d4} 8a'LD0/LLN0$Two' 86{01}"
	w.expect(fmt.Sprintf(header, 0) + "84{06c0} 8a'LD0/GGIO1$ST$Ind1' 8a'LD0/GGIO1$ST$IntIn1$stVal'" + ind1 +
		"85{00} 84{0204} 84{0204}}}}")
	w.count = 5
	w.update()
	w.expect(fmt.Sprintf(header, 1) + "84{0640} 8a'LD0/GGIO1$ST$IntIn1$stVal' 85{05} 84{0240}}}}")

	const b = "LLN0$BR$B01$"
	w.send(write("85{05} 84{067f80} 89{0000000000000000} 83{01}", b+"ResvTms", b+"OptFlds", b+"EntryID", b+"RptEna"))
	w.expect(response("a5{81{} 81{} 81{} 81{}}"))
	w.expect("a3{a0{a1{80'RPT'} a0{8a'LD0/LLN0$BR$B01' 84{067f80} 86{00} 8c{0000000016d4} 8a'LD0/LLN0$Two' 83{00}" +
		fmt.Sprintf("89{%016x}", time.Now().UnixNano()+3) +
		"86{01} 84{0640} 8a'LD0/GGIO1$ST$IntIn1$stVal' 85{05} 84{0240}}}}")

	const (
		co      = "GGIO1$CO$SPCSO1$"
		origin  = "a2{85{03} 89'scada'} 86{09}"
		command = "a2{83{ff}" + origin + zeroTime + "83{00} 84{0640}}"
		refused = "a2{8a'LD0/" + co + "Oper' 85{01}" + origin + "85{%02x}}"
	)
	w.send(write(command, co+"Oper"))
	w.expect("a3{a0{a0{30{a0{80'LastApplError'}}} a0{" + fmt.Sprintf(refused, 18) + "}}}")
	w.expect(response("a5{80{03}}"))
	operate := func() {
		for _, service := range []string{"SBOw", "Cancel", "SBOw", "Oper"} {
			w.send(write(command, co+service))
			w.expect(response("a5{81{}}"))
		}
	}
	operate()
	w.expect("a3{a0{" + list(co+"Oper") + "a0{" + command + "}}}")
	w.operate = func(context.Context) error { return server.BlockedByInterlocking }
	operate()
	w.expect("a3{a0{a0{30{a0{80'LastApplError'}} 30{a0{" + name(co+"Oper") + "}}} a0{" + fmt.Sprintf(refused, 10) +
		command + "}}}")

	w.send("8b{}")
	w.expect("8c{}")
	w.write(w.message("09[c1[61{30{02{01} a0{62{80{00}}}}}]]"))
	w.equal(w.receive(), "0a[c1[61{30{02{01} a0{63{80{00}}}}}]]")
	w.expectClosed()
}

func TestSession(t *testing.T) {
	run(t, func(f *fixture) {
		f.wire().associate().session()
		c := f.operated[0]
		if c.Object != "LD0/GGIO1.SPCSO1" || !c.Value.Bool || c.Category != 3 || !bytes.Equal(c.Origin, []byte("scada")) ||
			c.Number != 9 || c.Test || !c.Interlock || c.Synchro || c.Client.Addr.String() != "192.0.2.1:0" {
			t.Errorf("the command is %+v", c)
		}
	})
}

func TestProtocolErrorsAbort(t *testing.T) {
	for name, fault := range map[string]func(*wire){
		"not a TPKT":      func(w *wire) { w.write([]byte("GET / HTTP/1.0\r\n\r\n")) },
		"another context": func(w *wire) { w.write(w.message("0100 0100 61{30{02{09} a0{8b{}}}}")) },
		"second connect":  func(w *wire) { w.write(w.message(connectSPDU)) },
		"endless message": func(w *wire) {
			w.write(bytes.Repeat(tpkt(append([]byte{2, 0xf0, 0}, make([]byte, 8000)...)), 9))
		},
		"request after conclude": func(w *wire) {
			w.send("8b{}")
			w.expect("8c{}")
			w.send(request("82{}"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				w := f.wire().associate()
				fault(w)
				w.equal(w.receive(), abortSPDU)
				w.expectClosed()
			})
		})
	}
}

// FuzzServer sends arbitrary bytes, first as a connection and then as the PDUs of an association. Each PDU must get an
// answer, and the server must go on serving.
func FuzzServer(f *testing.F) {
	w := &wire{tpduSize: 8192, context: "03"}
	f.Add(slices.Concat(tpkt(build(connectTPDU, shortest)), w.message(connectSPDU), w.message(w.envelope("8b{}"))),
		[]byte{})
	for _, s := range slices.Concat(services, mistakes[:5]) {
		f.Add([]byte{}, build(s.request, shortest))
	}
	const b, co = "LLN0$BR$B01$", "GGIO1$CO$SPCSO1$"
	const command = "a2{83{01} a2{85{03} 89{}} 86{00}" + zeroTime + "83{00} 84{0600}}"
	f.Add([]byte{}, build(write(command+command, co+"SBOw", co+"Oper"), shortest))
	f.Add([]byte{}, build(write("8a'LD0/LLN0$Many' 86{64} 85{01} 89{0000000000000000} 83{01} 83{01}",
		b+"DatSet", b+"IntgPd", b+"ResvTms", b+"EntryID", b+"RptEna", b+"GI"), shortest))
	f.Fuzz(func(t *testing.T, stream, pdu []byte) {
		run(t, func(f *fixture) {
			w := f.wire()
			go func() {
				for buffer := make([]byte, 4096); ; {
					if _, err := w.conn.Read(buffer); err != nil {
						return
					}
				}
			}()
			w.write(stream)
			c := f.client(2)
			if len(pdu) > 0 && len(pdu) < 60000 && pdu[0] != 0xa4 {
				_, err := c.Exchange(pdu)
				f.must(err)
			}
			f.count++
			f.update()
			time.Sleep(time.Second)
			f.read(f.client(3), "LD0/LLN0")
			c.Close()
		})
	})
}
