package server_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/iec61850/data"
	"bumpless/iec61850/mms"
	"bumpless/iec61850/mms/mmstest"
	"bumpless/iec61850/model"
)

var yes, no = data.NewBool(true), data.NewBool(false)

// reports returns the reports that have arrived, without advancing the clock.
func (f *fixture) reports(c *mmstest.Client) (all []mmstest.Report) {
	f.Helper()
	for {
		synctest.Wait()
		r, err := c.Report(0)
		if errors.Is(err, mmstest.ErrTimeout) {
			return all
		}
		f.must(err)
		all = append(all, r)
	}
}

// expectReports compares the reports with a summary such as "0: Ind1 dchg, 7 gi; 1: 8 dchg".
func (f *fixture) expectReports(c *mmstest.Client, want string) []mmstest.Report {
	f.Helper()
	reasons := map[model.Trigger]string{
		model.DataChange: "dchg", model.QualityChange: "qchg", model.Integrity: "period", model.Interrogation: "gi",
	}
	all := f.reports(c)
	var summaries []string
	for _, r := range all {
		var entries []string
		for _, e := range r.Entries {
			what := fmt.Sprint(e.Value.Int)
			if e.Name == "LD0/GGIO1$ST$Ind1" {
				what = "Ind1"
			}
			entries = append(entries, what+" "+reasons[e.Reason])
		}
		summaries = append(summaries, fmt.Sprintf("%d: %s", r.Sequence, strings.Join(entries, ", ")))
	}
	if got := strings.Join(summaries, "; "); got != want {
		f.Fatalf("received the reports %q; want %q", got, want)
	}
	return all
}

func (f *fixture) is(err, want error) {
	f.Helper()
	if !errors.Is(err, want) {
		f.Fatalf("the result is %v; want %v", err, want)
	}
}

// countUp makes n updates.
func (f *fixture) countUp(n int) {
	for range n {
		f.count++
		f.update()
	}
}

func TestTriggers(t *testing.T) {
	for _, block := range []string{urcb, brcb} {
		run(t, func(f *fixture) {
			c := f.client(1)
			f.must(c.Subscribe(block))
			f.expectReports(c, "0: Ind1 gi, 0 gi")
			f.update()
			f.expectReports(c, "")
			f.ind, f.count = true, 1
			f.update()
			f.quality = model.Invalid
			f.update()
			f.expectReports(c, "1: Ind1 dchg, 1 dchg; 2: Ind1 qchg")

			f.is(c.Write(block+"$IntgPd", data.NewUint(1000)), mms.TemporarilyUnavailable)
			f.must(c.Write(block+"$RptEna", no))
			f.must(c.Write(block+"$IntgPd", data.NewUint(1000)))
			f.must(c.Write(block+"$TrgOps", model.Integrity.Value()))
			f.must(c.Subscribe(block))
			f.countUp(1)
			time.Sleep(2500 * time.Millisecond)
			f.expectReports(c, "0: Ind1 period, 2 period; 1: Ind1 period, 2 period")
			f.must(c.Write(block+"$RptEna", no))
			time.Sleep(time.Minute)
			f.expectReports(c, "")
		})
	}
}

func TestIntegrityPeriodHasAMinimum(t *testing.T) {
	run(t, func(f *fixture) {
		c := f.client(1)
		f.must(c.Write(urcb+"$IntgPd", data.NewUint(1)))
		f.must(c.Enable(urcb))
		time.Sleep(time.Second)
		if n := len(f.reports(c)); n != 10 {
			t.Errorf("received %d reports in 1 s; want 10", n)
		}
	})
}

func TestBufferTime(t *testing.T) {
	run(t, func(f *fixture) {
		c := f.client(1)
		f.must(c.Write(urcb+"$BufTm", data.NewUint(50)))
		f.must(c.Enable(urcb))
		f.countUp(1)
		time.Sleep(49 * time.Millisecond)
		f.ind = true
		f.update()
		f.expectReports(c, "")
		time.Sleep(time.Millisecond)
		f.expectReports(c, "0: Ind1 dchg, 1 dchg")
		f.countUp(2)
		f.expectReports(c, "1: 2 dchg")
		f.must(c.Write(urcb+"$GI", yes))
		time.Sleep(time.Second)
		f.expectReports(c, "2: 3 dchg; 3: Ind1 gi, 3 gi")
	})
}

func TestOneClientForEachBlock(t *testing.T) {
	for _, block := range []string{urcb, brcb} {
		run(t, func(f *fixture) {
			a, b := f.client(1), f.client(1)
			f.is(a.Write(block+"$DatSet", data.NewText("none")), mms.ValueInvalid) // and reserves nothing
			f.must(b.Enable(block))
			f.is(a.Enable(block), mms.TemporarilyUnavailable)
			f.is(a.Write(block+"$RptEna", no), mms.TemporarilyUnavailable)
			f.is(a.Write(block+"$GI", yes), mms.TemporarilyUnavailable)
			f.must(b.Write(block+"$RptEna", no))
			f.must(a.Enable(block))
			f.must(a.Release())
			f.must(b.Enable(block))
			f.disconnect(b)
			if f.read(f.client(2), block+"$RptEna").Bool {
				t.Errorf("%s is still enabled", block)
			}
		})
	}
}

func TestReservations(t *testing.T) {
	run(t, func(f *fixture) {
		a, b := f.client(1), f.client(2)
		f.must(a.Write(urcb+"$Resv", yes))
		f.must(a.Write(urcb+"$RptEna", no))
		f.is(b.Write(urcb+"$Resv", yes), mms.TemporarilyUnavailable)
		f.must(a.Write(urcb+"$Resv", no))
		f.must(b.Write(urcb+"$Resv", yes))

		f.must(a.Write(brcb+"$ResvTms", data.NewInt(30)))
		for range 2 {
			f.disconnect(a)
			time.Sleep(29 * time.Second)
			f.is(b.Enable(brcb), mms.TemporarilyUnavailable)
			a = f.client(1)
			f.must(a.Enable(brcb))
		}
		f.disconnect(a)
		time.Sleep(30 * time.Second)
		f.must(b.Enable(brcb))
		if v := f.read(b, brcb+"$ResvTms"); v.Int != 0 {
			t.Errorf("ResvTms = %d after the reservation has ended", v.Int)
		}
	})
}

func TestResynchronisation(t *testing.T) {
	run(t, func(f *fixture) {
		f.countUp(2)
		c := f.client(1)
		f.must(c.Enable(brcb))
		first := f.expectReports(c, "0: 1 dchg; 1: 2 dchg")[0].EntryID
		f.disconnect(c)
		f.countUp(1)

		c = f.client(1)
		f.is(c.Write(brcb+"$EntryID", data.NewOctets([]byte("12345678"))), mms.ValueInvalid)
		f.is(c.Write(brcb+"$EntryID", data.NewOctets([]byte("1"))), mms.ValueInvalid)
		f.must(c.Write(brcb+"$EntryID", data.NewOctets(first)))
		f.must(c.Write(brcb+"$DatSet", data.NewText("LD0/LLN0.Two"))) // the same data set purges nothing
		f.must(c.Enable(brcb))
		last := f.expectReports(c, "0: 2 dchg; 1: 3 dchg")[1]
		if id := f.read(c, brcb+"$EntryID").Bytes; !slices.Equal(id, last.EntryID) || last.Overflow {
			t.Errorf("EntryID = %x after the report %+v", id, last)
		}

		f.must(c.Write(brcb+"$RptEna", no))
		f.must(c.Write(brcb+"$PurgeBuf", yes))
		f.is(c.Write(brcb+"$EntryID", data.NewOctets(last.EntryID)), mms.ValueInvalid)
		f.must(c.Enable(brcb))
		f.expectReports(c, "")
	})
}

func TestOverflowOfABufferedBlock(t *testing.T) {
	run(t, func(f *fixture) {
		f.countUp(800)
		c := f.client(1)
		f.must(c.Enable(brcb))
		all := f.reports(c)
		if len(all) < 600 || len(all) >= 800 {
			t.Fatalf("received %d of 800 reports", len(all))
		}
		for i, r := range all {
			if r.Overflow != (i == 0) || r.Entries[0].Value.Int != int64(801-len(all)+i) {
				t.Fatalf("report %d is %+v", i, r)
			}
		}
		// Discarding entries that were sent is no overflow.
		f.countUp(1)
		if f.expectReports(c, fmt.Sprintf("%d: 801 dchg", len(all)))[0].Overflow {
			t.Error("BufOvfl is set although no entry was lost")
		}
	})
}

func TestSegmentedReports(t *testing.T) {
	for _, size := range []int{200, 256, 1000} {
		run(t, func(f *fixture) {
			c, err := mmstest.AssociateWithSize(f.dial(1), size)
			f.must(err)
			f.must(c.Write(brcb+"$DatSet", data.NewText("LD0/LLN0$Many")))
			f.must(c.Write(brcb+"$OptFlds", (model.OptDataReference | model.OptSequenceNumber | model.OptConfRev).Value()))
			f.must(c.Write(brcb+"$RptEna", yes))
			f.must(c.Write(brcb+"$GI", yes))
			all, members := f.reports(c), 0
			for i, r := range all {
				if r.Segment != uint64(i) || r.More != (i < len(all)-1) || r.Sequence != 0 || r.ConfRev != 2 {
					t.Errorf("segment %d is %+v", i, r)
				}
				for _, e := range r.Entries {
					if want := fmt.Sprint("LD0/GGIO2$ST$Txt", members); e.Name != want {
						t.Errorf("received %s; want %s", e.Name, want)
					}
					members++
				}
			}
			if members != 40 || len(all) < 2 {
				t.Errorf("received %d members in %d segments", members, len(all))
			}
		})
	}
}

func TestMemberAboveThePDUSize(t *testing.T) {
	run(t, func(f *fixture) {
		w := f.wire().associate("80{00fde8}", "80{00c8}")
		enable := write("8a'LD0/LLN0$Many' 83{01}", "LLN0$RP$U01$DatSet", "LLN0$RP$U01$RptEna")
		w.send(enable)
		w.expect(response("a5{81{} 81{}}"))
		f.text = strings.Repeat("x", 200)
		f.update()
		w.equal(w.receive(), abortSPDU)
		w.expectClosed()

		w = f.wire().associate("80{00fde8}", "80{00c8}")
		w.send(enable)
		w.expect(response("a5{81{} 80{0b}}"))
	})
}

func TestNewStructure(t *testing.T) {
	run(t, func(f *fixture) {
		c := f.client(1)
		f.must(c.Enable(brcb))
		f.countUp(1)
		id := f.expectReports(c, "0: 1 dchg")[0].EntryID
		f.extra = 1
		f.countUp(1)
		if _, err := c.Domains(); err == nil {
			t.Error("the association has outlasted its model")
		}
		c = f.client(1)
		if names, err := c.Variables("LD0"); !slices.Contains(names, "GGIO3") {
			t.Errorf("Variables() lacks the new node: %v", err)
		}
		f.must(c.Write(brcb+"$EntryID", data.NewOctets(id)))
		f.must(c.Enable(brcb))
		f.expectReports(c, "0: 2 dchg")
	})
}
