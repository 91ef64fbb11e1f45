package server_test

import (
	"bytes"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"
	"github.com/gopacket/gopacket/pcapgo"
)

// capture writes each exchange to a pcap file as one TCP connection to port 102, and returns the file's path.
func capture(t *testing.T, exchanges [][]packet) string {
	t.Helper()
	var file bytes.Buffer
	w := pcapgo.NewWriter(&file)
	if err := w.WriteFileHeader(1<<18, layers.LinkTypeRaw); err != nil {
		t.Fatal(err)
	}
	for i, packets := range exchanges {
		next := map[bool]uint32{true: 1, false: 1}
		for _, p := range packets {
			loopback := net.IPv4(127, 0, 0, 1)
			ip := &layers.IPv4{Version: 4, TTL: 64, Protocol: layers.IPProtocolTCP, SrcIP: loopback, DstIP: loopback}
			tcp := &layers.TCP{
				SrcPort: 102, DstPort: layers.TCPPort(50000 + i), ACK: true, Window: 65535,
				Seq: next[p.fromClient], Ack: next[!p.fromClient],
			}
			if next[p.fromClient] += uint32(len(p.data)); p.fromClient {
				tcp.SrcPort, tcp.DstPort = tcp.DstPort, tcp.SrcPort
			}
			b := gopacket.NewSerializeBuffer()
			options := gopacket.SerializeOptions{FixLengths: true}
			err := gopacket.SerializeLayers(b, options, ip, tcp, gopacket.Payload(p.data))
			if n := len(b.Bytes()); err == nil {
				info := gopacket.CaptureInfo{Timestamp: time.Unix(1, 0), CaptureLength: n, Length: n}
				err = w.WritePacket(info, b.Bytes())
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	path := filepath.Join(t.TempDir(), "mms.pcap")
	if err := os.WriteFile(path, file.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestTsharkDecodesAllThatTheServerSends(t *testing.T) {
	var exchanges [][]packet
	run(t, func(f *fixture) {
		w := f.wire()
		w.tpduSize = 1024
		w.associate("c0[0d]", "c0[0a]").session()

		small := f.wire().associate("80{00fde8}", "80{0190}")
		for _, s := range mistakes {
			if len(s.request) < 400 {
				small.send(s.request)
				small.expect(s.want)
			}
		}
		const u = "LLN0$RP$U02$"
		small.send(write("8a'LD0/LLN0$Many' 83{01} 83{01}", u+"DatSet", u+"RptEna", u+"GI"))
		for range 1 + 3 { // the response, and the segments of the report
			small.receive()
		}
		small.write(small.message(connectSPDU))
		small.equal(small.receive(), abortSPDU)
		small.packets = slices.Delete(small.packets, len(small.packets)-2, len(small.packets)-1)

		refused := f.wire()
		refused.connect(strings.NewReplacer("80{00fde8}", "80{20}"))
		refused.receive()
		exchanges = [][]packet{w.packets, small.packets, refused.packets}
	})

	want := map[string][]string{
		"_ws.malformed": nil, "_ws.expert.message": nil,
		"cotp.tpdu_size":                   {"1024", "8192"},
		"cotp.eot":                         {"0", "1"},
		"ses.type":                         {"14", "1", "10", "25", "12"},
		"acse.result":                      {"0"},
		"acse.rlre_element":                {"1"},
		"acse.abrt_element":                {"1"},
		"mms.localDetailCalled":            {"65000", "400"},
		"mms.negociatedParameterCBB":       {"f100"},
		"mms.confirmedServiceResponse":     {"0", "1", "2", "4", "5", "6", "12"},
		"mms.vendorName":                   {"V"},
		"mms.Identifier":                   {"LD0", "LLN0$Two", "LLN0$BR$B01$ResvTms"},
		"mms.componentName":                {"RP", "BR", "TimeofEntry"},
		"mms.vmd_specific":                 {"RPT", "LastApplError"},
		"mms.itemId":                       {"GGIO1$CO$SPCSO1$Oper"},
		"mms.data.visible-string":          {"LD0/LLN0$RP$U01", "LD0/LLN0$BR$B01", "LD0/LLN0$RP$U02"},
		"mms.failure":                      {"3", "9", "10"},
		"mms.access":                       {"1", "2"},
		"mms.confirmed_requestPDU":         {"1", "4"},
		"mms.conclude_ResponsePDU_element": {"1"},
	}
	args := []string{"-n", "-r", capture(t, exchanges), "-Y", "tcp.srcport==102", "-T", "fields", "-E", "aggregator=|"}
	var fields []string
	for field := range want {
		fields, args = append(fields, field), append(args, "-e", field)
	}
	var stderr bytes.Buffer
	cmd := exec.Command("tshark", args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("tshark (`make deps` installs it): %v: %s", err, &stderr)
	}
	got := map[string][]string{}
	for line := range strings.Lines(string(out)) {
		for i, values := range strings.Split(strings.TrimSuffix(line, "\n"), "\t") {
			if values != "" {
				got[fields[i]] = append(got[fields[i]], strings.Split(values, "|")...)
			}
		}
	}
	for field, values := range want {
		if values == nil && got[field] != nil {
			t.Errorf("tshark shows %s: %q", field, got[field])
		}
		for _, v := range values {
			if !slices.Contains(got[field], v) {
				t.Errorf("tshark shows %s = %q; want also %s", field, got[field], v)
			}
		}
	}
}
