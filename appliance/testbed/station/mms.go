package station

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"bumpless/iec61850/mms/mmstest"
	"bumpless/iec61850/model"
)

// Gateway is an IEC 61850 client that receives the buffered reports of a host's alarm list, and records the exchange.
// It is not safe for concurrent use.
type Gateway struct {
	*mmstest.Client
	// Domain is the name of the host's logical device.
	Domain string

	recorder *recorder
	slots    map[string]string // "ID SUBJECT" by the name of the slot
	stale    bool
	changes  []string
}

// DialGateway connects to ADDRESS:PORT, with TLS unless secure is nil. block selects the report control block, from 1
// to 4. Clients of the same host need different blocks.
func DialGateway(address string, secure *tls.Config, block int) (_ *Gateway, err error) {
	const timeout = 30 * time.Second
	var conn net.Conn
	if secure == nil {
		conn, err = net.DialTimeout("tcp", address, timeout)
	} else {
		conn, err = tls.DialWithDialer(&net.Dialer{Timeout: timeout}, "tcp", address, secure)
	}
	if err != nil {
		return nil, err
	}
	g := &Gateway{recorder: &recorder{Conn: conn}, slots: map[string]string{}}
	if g.Client, err = mmstest.Associate(g.recorder); err != nil {
		return nil, err
	}
	if err := g.subscribe(block, timeout); err != nil {
		g.Close()
		return nil, err
	}
	return g, nil
}

// subscribe returns when the report of the general interrogation has arrived.
func (g *Gateway) subscribe(block int, timeout time.Duration) error {
	domains, err := g.Domains()
	if err != nil || len(domains) != 1 {
		return errors.Join(fmt.Errorf("the server has the logical devices %q; want one", domains), err)
	}
	g.Domain = domains[0]
	if err := g.Subscribe(fmt.Sprintf("%s/LLN0$BR$brcbAlarms%02d", g.Domain, block)); err != nil {
		return err
	}
	for end := time.Now().Add(timeout); ; {
		r, err := g.Report(time.Until(end))
		if err != nil {
			return err
		}
		if g.take(r); len(r.Entries) > 0 && r.Entries[0].Reason&model.Interrogation != 0 && !r.More {
			return nil
		}
	}
}

func (g *Gateway) take(r mmstest.Report) {
	for _, e := range r.Entries {
		if len(e.Value.Elements) < 2 {
			continue
		}
		text, quality := e.Value.Elements[0].Text, model.QualityOf(e.Value.Elements[1])
		if strings.HasSuffix(e.Name, "/CALH1$ST$GrAlm") {
			g.stale = quality != model.Good
		}
		if !strings.Contains(e.Name, "/CALH1$ST$AlmTxt") {
			continue
		}
		alarm, was := strings.Replace(text[:max(0, strings.LastIndex(text, ";"))], ";", " ", 1), g.slots[e.Name]
		if alarm != was && was != "" {
			g.changes = append(g.changes, "cleared "+was)
			delete(g.slots, e.Name)
		}
		if alarm != was && alarm != "" {
			g.changes, g.slots[e.Name] = append(g.changes, "raised "+alarm), alarm
		}
	}
}

// poll takes the reports that have arrived.
func (g *Gateway) poll() error {
	for {
		r, err := g.Report(0)
		if errors.Is(err, mmstest.ErrTimeout) {
			return nil
		} else if err != nil {
			return err
		}
		g.take(r)
	}
}

// Alarms returns the alarms that the reports show now, each as "ID SUBJECT". It fails while their quality is not good.
func (g *Gateway) Alarms() ([]string, error) {
	err := g.poll()
	if err == nil && g.stale {
		err = errors.New("the quality of the alarm list is not good")
	}
	return slices.Sorted(maps.Values(g.slots)), err
}

// AlarmChanges returns the changes that the reports have shown, each as "raised ID SUBJECT" or "cleared ID SUBJECT".
func (g *Gateway) AlarmChanges() ([]string, error) {
	err := g.poll()
	return slices.Clone(g.changes), err
}

// Decode writes the exchange so far to a pcap file, without TLS, and returns the strings that tshark finds in its
// reports. It fails if tshark finds anything malformed, a reject or an error, or data that is not MMS.
func (g *Gateway) Decode(ctx context.Context, pcap string) (texts []string, err error) {
	if _, err := runTool(ctx, g.recorder.dump(), "text2pcap", "-q", "-D", "-T", "50000,102", "-", pcap); err != nil {
		return nil, err
	}
	const wrong = "_ws.malformed || _ws.expert.severity >= warning || mms.rejectPDU_element || " +
		"mms.confirmed_ErrorPDU_element || data || " +
		"(cotp.type == 0x0f && cotp.eot == 1 && !mms && !acse && ses.type != 10)"
	if out, err := runTool(ctx, nil, "tshark", "-n", "-r", pcap, "-Y", wrong); err != nil || out != "" {
		return nil, errors.Join(fmt.Errorf("tshark objects to these packets of %s:\n%s", pcap, out), err)
	}
	out, err := runTool(ctx, nil, "tshark", "-n", "-r", pcap, "-Y", "mms.unconfirmed_PDU_element",
		"-T", "fields", "-E", "aggregator=|", "-e", "mms.data.visible-string")
	texts = strings.FieldsFunc(out, func(c rune) bool { return c == '|' || c == '\n' })
	if err == nil && len(texts) == 0 {
		err = fmt.Errorf("tshark finds no report in %s", pcap)
	}
	return texts, err
}

func runTool(ctx context.Context, input []byte, name string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stdin, cmd.Stderr = bytes.NewReader(input), &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s (`make deps` installs it): %w: %s", name, err, &stderr)
	}
	return string(out), nil
}

// recorder keeps all bytes of a connection in the input format of text2pcap.
type recorder struct {
	net.Conn
	mu   sync.Mutex
	text []byte
}

func (r *recorder) record(direction string, b []byte) {
	const segment = 1460
	r.mu.Lock()
	defer r.mu.Unlock()
	for packet := range slices.Chunk(b, segment) {
		r.text = fmt.Appendf(r.text, "%s\n000000 % x\n", direction, packet)
	}
}

func (r *recorder) dump() []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.text)
}

func (r *recorder) Read(b []byte) (int, error) {
	n, err := r.Conn.Read(b)
	r.record("O", b[:n])
	return n, err
}

func (r *recorder) Write(b []byte) (int, error) {
	r.record("I", b) // first, because the response may be recorded before Write returns
	return r.Conn.Write(b)
}
