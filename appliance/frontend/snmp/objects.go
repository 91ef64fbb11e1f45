package snmp

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/gosnmp/gosnmp"

	"bumpless/appliance/api"
	"bumpless/ha/plan"
)

// The numbers of objects, notifications and enumerated values follow from their positions in this file. Control centres
// store those numbers, so add entries only at the end of a list.

// enterprise is the private enterprise number that RFC 5612 reserves for documentation.
const enterprise = 32473

var (
	module           = oid{1, 3, 6, 1, 4, 1, enterprise, 1}
	notificationsOID = module.child(0)
	objectsOID       = module.child(1)
)

// groups lists the objects of the MIB module.
var groups = []*group{siteGroup, alarmTable, hostTable, pathTable, guestTable, bayTable, changeGroup}

func scalars(s source) []row { return []row{{oid{0}, s}} }

var siteGroup = &group{
	name: "bumplessSite", oid: objectsOID.child(1), rows: scalars,
	description: "The state of the site, as the answering host knows it.",
	columns: []column{
		timeless("Name", text, "The name of the site.", func(s source) any { return s.settings.Site }),
		timeless("Host", text, "The name of the answering host.", func(s source) any { return s.settings.Host }),
		timeless("Current", yesOrNo,
			"Whether the agent's view of the site is younger than 5 s. If it is not, every state is unknown, and counts "+
				"and measurements have no instance.",
			func(s source) any { return s.Fresh }),
		current("Redundant", yesOrNo,
			"Whether every host, LAN and guest works, and the loss of one server would cause no avoidable outage.",
			func(s source) any { return s.Redundancy.Redundant }),
		current("Missing", text, "What keeps the site from being redundant. It is empty if nothing does.",
			func(s source) any { return s.Redundancy.Missing() }),
		current("Leader", text, "The host that leads the cluster. It is empty if no leader is known.",
			func(s source) any { return s.Leader }),
		alarmCount("UrgentAlarms", api.PriorityUrgent),
		alarmCount("HighAlarms", api.PriorityHigh),
		alarmCount("LowAlarms", api.PriorityLow),
		current("FailoverDelay", gauge("milliseconds"),
			"The time until the guests of an unreachable server are started on another server.",
			func(s source) any { return s.FailoverDelayS * 1000 }),
	},
}

func alarmCount(name string, p api.Priority) column {
	return current(name, gauge(""), "The number of "+string(p)+" alarms that are neither hidden nor shelved.",
		func(s source) any {
			count := 0.0
			for _, a := range s.Alarms {
				if a.Priority == p {
					count++
				}
			}
			return count
		})
}

var alarmTable = &group{
	name: "bumplessAlarm", oid: objectsOID.child(2), rows: alarmRows,
	description: "The alarms of the whole site, including hidden and shelved alarms. Every host has the same rows.",
	index: []index{{"Index", "Unsigned32 (1..2147483647)",
		"A hash of the alarm's id and subject. It is the same on every host and after a restart. If two alarms have " +
			"the same hash, the later alarm gets the next free number."}},
	columns: []column{
		timeless("Id", text, "The kind of the alarm, such as lan.lost. The id and the subject identify the alarm.",
			func(a api.Alarm) any { return string(a.ID) }),
		timeless("Subject", text, "The host, group, guest and component that the alarm is about, separated by slashes.",
			func(a api.Alarm) any { return a.Subject.String() }),
		timeless("Priority", enumeration("urgent", "high", "low"),
			"When an operator must act: now, today, or at the next visit.",
			func(a api.Alarm) any { return string(a.Priority) }),
		current("State", enumeration(api.AlarmStates...),
			"An alarm is hidden if another alarm explains it, and shelved if a user has suppressed it for a time.",
			func(a api.Alarm) any { return a.State() }),
		timeless("Text", text, "A description for operators. Programs must not parse it.",
			func(a api.Alarm) any { return a.Text }),
		timeless("Since", timestamp, "When the condition began.", func(a api.Alarm) any { return seconds(a.SinceMs) }),
	},
}

var timestamp = syntax{name: "Unsigned32", units: "seconds since 1970-01-01 00:00 UTC", wire: gosnmp.Gauge32}

func seconds(ms int64) float64 { return float64(ms / 1000) }

func alarmIndex(a api.Alarm) uint32 {
	s := a.Subject
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", []string{string(a.ID), s.Host, s.Group, s.Guest, s.Component}))
	return binary.BigEndian.Uint32(sum[:])%math.MaxInt32 + 1
}

func alarmRows(s source) (rows []row) {
	alarms := slices.Concat(s.Alarms, s.Suppressed)
	slices.SortFunc(alarms, func(a, b api.Alarm) int {
		return cmp.Or(cmp.Compare(a.SinceMs, b.SinceMs), cmp.Compare(a.Key().String(), b.Key().String()))
	})
	taken := map[uint32]bool{}
	for _, a := range alarms {
		i := alarmIndex(a)
		for taken[i] {
			i = i%math.MaxInt32 + 1
		}
		taken[i], rows = true, append(rows, row{oid{i}, a})
	}
	return rows
}

// byName returns the index object of a table whose rows are identified by a name.
func byName(object, of string) index {
	return index{object, fmt.Sprintf("SnmpAdminString (SIZE (1..%d))", maxName), "The name of the " + of + "."}
}

// host is a row of hostTable. loss is nil for a witness.
type host struct {
	api.HostStatus
	view *api.View
	loss *plan.Loss
}

var hostTable = &group{
	name: "bumplessHost", oid: objectsOID.child(3), description: "The servers and witnesses of the site.",
	index: []index{byName("Index", "host")},
	rows: func(s source) (rows []row) {
		for _, h := range s.Hosts {
			rows = append(rows, row{nameIndex(h.Name), host{h, s.View, s.LossOf(h.Name)}})
		}
		return rows
	},
	columns: []column{
		timeless("Name", text, "The name of the host.", func(h host) any { return h.Name }),
		timeless("Role", enumeration("server", "witness"), "A witness votes, but runs no guests.",
			func(h host) any { return string(h.Role) }),
		current("Service", enumeration(api.ServiceStates...), "Whether the host is meant to run guests.",
			func(h host) any { return h.State() }),
		current("Reachable", yesOrNo, "Whether the answering host reaches the host over at least one LAN.",
			func(h host) any { return h.view.Reaches(h.Name) }),
		current("Health", enumeration("ok", "degraded", "failing"),
			"The health of the host's hardware. It is unknown while the host does not answer.",
			func(h host) any { return string(h.view.HealthOf(h.Name).State) }),
		current("LossTolerated", yesOrNo,
			"Whether the site would keep its quorum and its protection if this server were lost now. It is unknown "+
				"for a witness.",
			func(h host) any {
				if h.loss == nil || h.loss.Gap == plan.GapUnknown {
					return nil
				}
				return h.loss.Tolerated
			}),
		current("Memory", gauge("MiB"), "The memory for guests.", func(h host) any { return float64(h.MemoryMiB) }),
		current("FreeMemory", gauge("MiB"), "The memory that further guests could use.",
			func(h host) any { return float64(h.FreeMemoryMiB) }),
	},
}

// path is a row of pathTable.
type path struct {
	api.PathStatus
	peer, lan string
}

var pathTable = &group{
	name: "bumplessPath", oid: objectsOID.child(4),
	description: "The network paths from the answering host to each other host.",
	index: []index{
		byName("PeerIndex", "other host"), {"LanIndex", "Unsigned32 (1..26)", "1 for LAN A, and 2 for LAN B."},
	},
	rows: func(s source) (rows []row) {
		for _, peer := range s.Paths {
			for i, p := range peer.Paths {
				rows = append(rows, row{nameIndex(peer.Host).child(uint32(i + 1)), path{p, peer.Host, api.LANName(i)}})
			}
		}
		return rows
	},
	columns: []column{
		timeless("Peer", text, "The name of the other host.", func(p path) any { return p.peer }),
		timeless("Lan", text, "The name of the LAN, such as lan-a.", func(p path) any { return p.lan }),
		current("Up", yesOrNo, "Whether the last request over the path got a complete response.",
			func(p path) any { return p.Up }),
		current("RoundTrip", gauge("microseconds"),
			"The duration of the last request. It has no instance while the path is down.",
			func(p path) any {
				if !p.Up {
					return nil
				}
				return p.RoundTripMs * 1000
			}),
	},
}

// guest is a row of guestTable.
type guest struct {
	api.Guest
	past api.GuestHistory
}

var guestTable = &group{
	name: "bumplessGuest", oid: objectsOID.child(5), description: "The virtual machines of the site.",
	index: []index{byName("Index", "guest")},
	rows: func(s source) (rows []row) {
		for _, g := range s.Guests {
			rows = append(rows, row{nameIndex(g.Name), guest{g, s.History.Guests[g.Name]}})
		}
		return rows
	},
	columns: []column{
		timeless("Name", text, "The name of the guest.", func(g guest) any { return g.Name }),
		timeless("Bay", text, "The guest's redundancy group, or empty.", func(g guest) any { return g.Group }),
		current("Host", text, "The server that runs the guest, or empty.", func(g guest) any { return g.Owner }),
		current("Wanted", yesOrNo, "Whether the guest should run.", func(g guest) any { return g.WantRunning }),
		current("Condition",
			enumeration("able", "impaired", "silent", "starting", "panicked", "halted", "down", "start-failed",
				"stopped"),
			"Whether the guest is able to trip and, if it is not, the kind of obstacle.",
			func(g guest) any { return string(g.Condition) }),
		current("Moving", yesOrNo, "Whether the guest is being moved.", func(g guest) any { return g.Move != "" }),
		current("Replica", enumeration("none", "in-sync", "not-usable"),
			"Whether the guest could fail over to a replica of its local disks.",
			func(g guest) any {
				switch {
				case g.Replica != nil && g.Replica.Usable():
					return "in-sync"
				case g.Replica != nil || g.WantsReplica:
					return "not-usable"
				}
				return "none"
			}),
		timeless("Budget", gauge("milliseconds"), "The longest blackout that a move may cause.",
			func(g guest) any { return float64(g.BudgetMs) }),
		current("LastBlackout", gauge("microseconds"),
			"The blackout of the guest's last move. It has no instance if none was measured.",
			func(g guest) any {
				if m := g.past.LastMove; m != nil && m.BlackoutMs != nil {
					return *m.BlackoutMs * 1000
				}
				return nil
			}),
	},
}

var bayTable = &group{
	name: "bumplessBay", oid: objectsOID.child(6), description: "The redundancy groups. Each protects one bay.",
	index: []index{byName("Index", "redundancy group")},
	rows: func(s source) (rows []row) {
		for _, g := range s.Groups {
			rows = append(rows, row{nameIndex(g.Name), g})
		}
		return rows
	},
	columns: []column{
		timeless("Name", text, "The name of the redundancy group.", func(g api.GroupStatus) any { return g.Name }),
		current("State", enumeration("protected", "degraded", "unprotected"),
			"Whether all, some or none of the members are able to trip.",
			func(g api.GroupStatus) any { return string(g.State) }),
		current("Able", gauge(""), "The number of members that are able to trip.",
			func(g api.GroupStatus) any { return float64(g.Able) }),
		timeless("Members", gauge(""), "The number of members.", func(g api.GroupStatus) any { return float64(g.Members) }),
	},
}

// changeGroup has no rows, because its objects appear only in notifications.
var changeGroup = &group{
	name: "bumplessChange", oid: objectsOID.child(7), rows: func(source) []row { return nil },
	description: "The position of a notification in the sending host's sequence of changes.",
	columns: []column{
		timeless("Number", number,
			"The sending host numbers the changes of alarms from 1, also across restarts. A number that is skipped "+
				"means that a notification was lost; read bumplessAlarmTable then. A number can be repeated.",
			func(c change) any { return c.number }),
		timeless("Time", timestamp, "When the sending host saw the change. A notification can be sent much later.",
			func(c change) any { return seconds(c.atMs) }),
	},
}

// change is the row of changeGroup.
type change struct {
	number uint64
	atMs   int64
}

// notification is a type of trap.
type notification struct {
	name, description string
	oid               oid
	// objects names the columns that it carries.
	objects []string
}

var alarmObjects = []string{
	"bumplessAlarmId", "bumplessAlarmSubject", "bumplessAlarmPriority", "bumplessAlarmState", "bumplessAlarmText",
	"bumplessSiteName", "bumplessSiteHost", "bumplessChangeNumber", "bumplessChangeTime",
}

var (
	alarmRaised = &notification{"bumplessAlarmRaised",
		"An alarm was raised, has occurred again, or has risen in priority. Each host of the site sends this.",
		notificationsOID.child(1), alarmObjects}
	alarmCleared = &notification{"bumplessAlarmCleared",
		"An alarm has ended. The objects have their last values.", notificationsOID.child(2), alarmObjects}
	alarmHandled = &notification{"bumplessAlarmHandled",
		"An alarm was acknowledged or shelved, or is no longer shelved.", notificationsOID.child(3), alarmObjects}
	changesLost = &notification{"bumplessChangesLost",
		"The host has deleted changes up to bumplessChangeNumber before it could send them. Read bumplessAlarmTable.",
		notificationsOID.child(4), []string{"bumplessSiteName", "bumplessSiteHost", "bumplessChangeNumber"}}
	heartbeat = &notification{"bumplessHeartbeat",
		"Sent once a minute, and whenever bumplessSiteCurrent changes. bumplessChangeNumber is the number of the " +
			"last change that was sent. Treat the host as lost if this notification stops.",
		notificationsOID.child(5), []string{
			"bumplessSiteName", "bumplessSiteHost", "bumplessSiteCurrent", "bumplessSiteRedundant", "bumplessChangeNumber",
		}}

	notifications = []*notification{alarmRaised, alarmCleared, alarmHandled, changesLost, heartbeat}

	// coldStart is defined in SNMPv2-MIB.
	coldStart = &notification{oid: oid{1, 3, 6, 1, 6, 3, 1, 1, 5, 1}}
	// trapOID is snmpTrapOID.0.
	trapOID = oid{1, 3, 6, 1, 6, 3, 1, 1, 4, 1, 0}
)

// standardGroups lists the objects of other MIB modules that the agent serves.
var standardGroups = []*group{systemGroup, engineGroup, usmStatsGroup}

func standard(number uint32, name string, wire gosnmp.Asn1BER, value func(source) any) column {
	c := timeless(name, syntax{wire: wire}, "", value)
	c.number = number
	return c
}

// systemGroup is from SNMPv2-MIB (RFC 3418).
var systemGroup = &group{name: "sys", oid: oid{1, 3, 6, 1, 2, 1, 1}, rows: scalars, columns: []column{
	standard(1, "Descr", gosnmp.OctetString, func(s source) any {
		if s.View == nil {
			return "Bumpless"
		}
		return "Bumpless " + s.Release
	}),
	standard(2, "ObjectID", gosnmp.ObjectIdentifier, func(source) any { return module.String() }),
	standard(3, "UpTime", gosnmp.TimeTicks, func(s source) any { return s.upTime() }),
	standard(4, "Contact", gosnmp.OctetString, func(s source) any { return s.settings.Contact }),
	standard(5, "Name", gosnmp.OctetString, func(s source) any { return s.settings.Host }),
	standard(6, "Location", gosnmp.OctetString, func(s source) any { return s.settings.Site }),
	standard(7, "Services", gosnmp.Integer, func(source) any { return 72 }), // a host that offers applications
}}

// upTime returns the age of the agent in hundredths of a second.
func (a *agent) upTime() uint64 { return uint64(time.Since(a.started) / (10 * time.Millisecond)) }

// engineGroup is from SNMP-FRAMEWORK-MIB (RFC 3411).
var engineGroup = &group{name: "snmpEngine", oid: oid{1, 3, 6, 1, 6, 3, 10, 2, 1}, rows: scalars, columns: []column{
	standard(1, "ID", gosnmp.OctetString, func(s source) any { return s.settings.EngineID }),
	standard(2, "Boots", gosnmp.Integer, func(s source) any { return int(s.boots) }),
	standard(3, "Time", gosnmp.Integer, func(s source) any { return int(s.engineTime()) }),
	standard(4, "MaxMessageSize", gosnmp.Integer, func(source) any { return maxMessage }),
}}

// usmStatsGroup is from SNMP-USER-BASED-SM-MIB (RFC 3414).
var usmStatsGroup = &group{name: "usmStats", oid: usmStatsOID, rows: scalars, columns: []column{
	usmStat("UnsupportedSecLevels", unsupportedLevel), usmStat("NotInTimeWindows", notInTimeWindow),
	usmStat("UnknownUserNames", unknownUser), usmStat("UnknownEngineIDs", unknownEngine),
	usmStat("WrongDigests", wrongDigest), usmStat("DecryptionErrors", decryptionError),
}}

var usmStatsOID = oid{1, 3, 6, 1, 6, 3, 15, 1, 1}

func usmStat(name string, f fault) column {
	return standard(uint32(f), name, gosnmp.Counter32, func(s source) any { return s.faults[f] })
}
