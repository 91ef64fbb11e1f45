package server_test

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/iec61850/data"
	"bumpless/iec61850/mms/mmstest"
	"bumpless/iec61850/mms/server"
)

func flatten(name string, t data.Type) []string {
	names := []string{name}
	for _, c := range t.Components {
		names = append(names, flatten(name+"$"+c.Name, c.Type)...)
	}
	return names
}

// Some clients build the model from the names, and others from the types of the nodes.
func TestNamesTypesAndValuesAgree(t *testing.T) {
	run(t, func(f *fixture) {
		c := f.client(1)
		names, err := c.Variables("LD0")
		f.must(err)
		var fromTypes []string
		for _, name := range names {
			typ, err := c.Type("LD0/" + name)
			f.must(err)
			if err := typ.Check(f.read(c, "LD0/"+name)); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			if !strings.Contains(name, "$") {
				fromTypes = append(fromTypes, flatten(name, typ)...)
			}
		}
		if slices.Sort(fromTypes); !slices.Equal(names, fromTypes) || !slices.Contains(names, "LLN0$BR$B02$ResvTms") {
			t.Errorf("the names are\n%v\nand the types give\n%v", names, fromTypes)
		}
		for _, size := range []int{100, 128, 1000} {
			small, err := mmstest.AssociateWithSize(f.dial(1), size)
			f.must(err)
			if paged, err := small.Variables("LD0"); !slices.Equal(paged, names) {
				t.Errorf("PDU size %d: Variables() = %d names, %v; want %d", size, len(paged), err, len(names))
			}
		}
		if id, err := c.Identify(); id != [3]string{"V", "P", "1"} {
			t.Errorf("Identify() = %v, %v", id, err)
		}
		if values, err := c.ReadDataSet("LD0/LLN0$Many"); len(values) != 40 {
			t.Errorf("ReadDataSet() = %d values, %v", len(values), err)
		}
	})
}

func TestTimeoutBeforeTheAssociation(t *testing.T) {
	run(t, func(f *fixture) {
		silent, slow, idle := f.wire(), f.wire(), f.client(1)
		time.Sleep(9 * time.Second)
		slow.write(tpkt(build(connectTPDU, shortest)))
		slow.tpdu()
		time.Sleep(time.Second)
		silent.expectClosed()
		slow.expectClosed()
		time.Sleep(24 * time.Hour)
		f.read(idle, urcb)
	})
}

func TestCrowdLocksNoClientOut(t *testing.T) {
	run(t, func(f *fixture) {
		gateway, operator, engineer := f.client(9), f.client(9), f.client(2)
		f.must(gateway.Enable(urcb))
		f.must(operator.Command(drain, "SBOw", true))
		arriving := f.wire()
		var silent []net.Conn
		var idle []*mmstest.Client
		for range 200 {
			time.Sleep(time.Millisecond)
			silent, idle = append(silent, f.dial(9)), append(idle, f.client(9))
		}
		arriving.associate()
		f.read(f.client(9), urcb)
		f.read(engineer, urcb)
		f.must(operator.Command(drain, "Cancel", true))
		f.countUp(1)
		f.expectReports(gateway, "0: 1 dchg")

		waiting := slices.DeleteFunc(silent, func(c net.Conn) bool { return c.SetDeadline(time.Time{}) != nil })
		associated := slices.DeleteFunc(idle, func(c *mmstest.Client) bool {
			_, err := c.Domains()
			return err != nil
		})
		if len(waiting) > 64 || len(associated) != 64-5 {
			t.Errorf("%d connections are waiting, and %d are idle", len(waiting), len(associated))
		}
	})
}

func TestSlowReader(t *testing.T) {
	run(t, func(f *fixture) {
		stalled, c := f.wire().associate(), f.client(2)
		stalled.send(write("83{01}", "LLN0$RP$U02$RptEna"))
		stalled.receive()
		f.must(c.Enable(urcb))
		start := time.Now()
		f.countUp(1)
		synctest.Wait()
		f.ind = true
		for range 1000 {
			f.countUp(1)
			synctest.Wait()
		}
		if n := len(f.reports(c)); n != 1001 || time.Since(start) != 0 {
			t.Errorf("the other client has received %d of 1001 reports after %v", n, time.Since(start))
		}

		// The slow client loses reports, but not the only change of Ind1, and not the latest count.
		var received int
		var all []byte
		for ; !bytes.Contains(all, build("85{03e9}", shortest)); received++ {
			all = append(all, stalled.receive()...)
		}
		if received > 700 || !bytes.Contains(all, build("83{ff} 84{030000}", shortest)) {
			t.Errorf("the slow client has received %d reports, or lacks the change of Ind1", received)
		}

		f.countUp(1)
		time.Sleep(30 * time.Second)
		synctest.Wait()
		f.must(c.Enable("LD0/LLN0$RP$U02"))
		stalled.expectClosed()
	})
}

func TestTLSOnTCP(t *testing.T) {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "scada"}, DNSNames: []string{"ied"}, NotAfter: time.Now().Add(time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(certificate)
	config := &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}},
		ServerName:   "ied", RootCAs: pool, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert,
	}
	l, err := tls.Listen("tcp", "127.0.0.1:0", config)
	if err != nil {
		t.Fatal(err)
	}
	f := &fixture{T: t}
	f.Server = server.New(f.model(), server.Config{Controller: &f.controller})
	served := make(chan struct{})
	go func() {
		f.Serve(l)
		close(served)
	}()
	defer func() {
		f.Close()
		<-served
	}()

	conn, err := tls.Dial("tcp", l.Addr().String(), config)
	f.must(err)
	c, err := mmstest.Associate(conn)
	f.must(err)
	f.must(c.Operate(drain, true, time.Minute))
	f.must(c.Release())
	f.mu.Lock()
	defer f.mu.Unlock()
	if client := f.operated[0].Client; client.TLS.PeerCertificates[0].Subject.CommonName != "scada" {
		t.Errorf("the client is %+v", client)
	}
}

// Each flooding client repeats the most expensive request: the server builds a large node for each of 1024 variables.
func TestSpeedOfReportsDuringAFlood(t *testing.T) {
	f := &fixture{T: t}
	f.Server = server.New(f.model(), server.Config{})
	defer f.Close()
	connect := func() *mmstest.Client {
		near, far := net.Pipe()
		go f.ServeConn(far)
		c, err := mmstest.Associate(near)
		f.must(err)
		return c
	}
	flood := build(write(strings.Repeat("83{00}", 1024), slices.Repeat([]string{"GGIO2"}, 1024)...), shortest)
	var flooders []*mmstest.Client
	for range 60 {
		flooders = append(flooders, connect())
	}
	c := connect()
	f.must(c.Enable(urcb))
	for _, flooder := range flooders {
		go func() {
			for err := error(nil); err == nil; {
				_, err = flooder.Exchange(flood)
			}
		}()
	}
	var report, response time.Duration
	for range 10 {
		start := time.Now()
		f.read(c, urcb)
		response = max(response, time.Since(start))
		f.count++
		m := f.model()
		start = time.Now()
		f.Update(m)
		_, err := c.Report(time.Minute)
		f.must(err)
		report = max(report, time.Since(start))
	}
	t.Logf("the slowest report took %v, and the slowest response %v", report, response)
	if report > 100*time.Millisecond || response > time.Second {
		t.Error("want at most 100 ms for a report and 1 s for a response")
	}
}
