package bumpless

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/frontend"
	"bumpless/appliance/frontend/ied"
	"bumpless/watchdog/health"
)

// alarmPoints returns the alarms that have a point, followed by the alarms that still need one.
func alarmPoints() []string {
	var ids []string
	for _, a := range api.AlarmCatalogue {
		ids = append(ids, string(a.ID))
	}
	for _, r := range health.Rules {
		ids = append(ids, "hardware."+r.Name)
	}
	slices.Sort(ids)
	return slices.Concat(ied.AlarmPoints, slices.DeleteFunc(slices.Compact(ids), func(id string) bool {
		return slices.Contains(ied.AlarmPoints, id)
	}))
}

func iedReference(t *testing.T, p *page) {
	generated(t, "appliance/frontend/ied/alarmpoints.txt", strings.Join(alarmPoints(), "\n")+"\n")
	const n = 7 // stands for any number
	view := api.View{Streams: []api.GuestStreams{{Streams: []api.StreamStatus{
		{Kind: "goose", Number: n}, {Kind: "sv", Number: n + 1},
	}}}}
	view.Guests = []api.Guest{{Number: n}}
	device := ied.Device{Name: "BUMPLESS7", Number: n, Bus: "br", GOOSE: &ied.Destination{}}
	m, err := device.Build(frontend.Snapshot{View: &view}, time.Time{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	d, general := m.IED.Devices[0], regexp.MustCompile(`(GGIO|LGOS|LSVS)[78]$`)
	sets := map[string]string{}
	var interlock []string
	for _, s := range d.DataSets {
		for _, member := range s.Members {
			if member.Attribute == "" {
				sets[member.Node] = "`" + regexp.MustCompile(`\d$`).ReplaceAllString(s.Name, "K") + "`"
			} else if member.Attribute == "stVal" {
				interlock = append(interlock, "`"+general.ReplaceAllString(member.Node, "${1}n")+"."+member.Object+"`")
			}
		}
	}
	var rows [][]string
	for _, node := range d.Nodes {
		for _, o := range node.Objects {
			name, meaning := o.Name, o.Description[strings.LastIndex(o.Description, ": ")+1:]
			if name == "AlmTxt1" {
				name, meaning = "AlmTxt1..96", "`ID;SUBJECT;PRIORITY` of a shown alarm, or empty"
			} else if name == "Alm1" {
				name, meaning = "Alm1..", "an alarm of this kind is shown; see below"
			} else if o.Description == "" || node.Prefix == "Alarm" {
				continue
			}
			rows = append(rows, []string{
				"`" + general.ReplaceAllString(node.Name(), "${1}n") + "." + name + "`", o.CDC,
				strings.TrimSpace(meaning), cmp.Or(sets[node.Name()], "none"),
			})
		}
	}
	p.text("# IEC 61850 model",
		"Each host is an IED with the logical device `LD0`. n is the number of a host, guest or stream, from\n"+
			"`numbers` in `bumpless config show`. A witness has no streams, and only `Health` and `Ind1` as a host.\n"+
			"The table omits `Beh`, `Mod`, `Proxy`, `GoCBRef` and the name plates.\n"+
			"[Connect a gateway](../howto/iec61850.md) describes the qualities, the reports and the control.")
	p.table("object|class|meaning|data set", rows)
	p.text("Data set K covers a fixed range: 15 hosts, 12 guests, 50 streams or 100 alarm points. So guest 13 is in\n"+
		"`Guests2`. Each data set NAME has the control blocks `brcbNAME01` to `04` and `urcbNAME01` to `04`.",
		"## GOOSE",
		"The data set `Interlock` has `stVal` and then `q` of these objects, where n is the publishing server:",
		"- "+strings.Join(interlock, "\n- "),
		"## Alarm points", "These numbers never change. [Alarms](alarms.md) describes each alarm.")
	rows = nil
	for i, id := range alarmPoints() {
		rows = append(rows, []string{fmt.Sprint("Alm", i+1), "`" + id + "`"})
	}
	p.table("point|alarm", rows)
}
