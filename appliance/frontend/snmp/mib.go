package snmp

import (
	"fmt"
	"strings"
)

// revision is the date of the last change of objects.go that a control centre can notice.
const revision = "202612260000Z"

const mibHeader = `BUMPLESS-MIB DEFINITIONS ::= BEGIN

IMPORTS
    MODULE-IDENTITY, OBJECT-TYPE, NOTIFICATION-TYPE, Gauge32, Unsigned32, enterprises
        FROM SNMPv2-SMI
    MODULE-COMPLIANCE, OBJECT-GROUP, NOTIFICATION-GROUP
        FROM SNMPv2-CONF
    SnmpAdminString
        FROM SNMP-FRAMEWORK-MIB;

bumplessMIB MODULE-IDENTITY
    LAST-UPDATED "%[1]s"
    ORGANIZATION "Bumpless"
    CONTACT-INFO "The maintainers of Bumpless."
    DESCRIPTION
        "The state and the alarms of a site of redundant substation servers.
        Each host of the site is an agent, and describes the whole site.

        RFC 5612 reserves the enterprise number %[2]d for documentation.
        The numbers will change when Bumpless gets its own enterprise number."
    REVISION "%[1]s"
    DESCRIPTION "The first version."
    ::= { bumpless 1 }

bumpless OBJECT IDENTIFIER ::= { enterprises %[2]d }
bumplessNotifications OBJECT IDENTIFIER ::= { bumplessMIB 0 }
bumplessObjects OBJECT IDENTIFIER ::= { bumplessMIB 1 }
bumplessConformance OBJECT IDENTIFIER ::= { bumplessMIB 2 }
bumplessCompliances OBJECT IDENTIFIER ::= { bumplessConformance 1 }
bumplessGroups OBJECT IDENTIFIER ::= { bumplessConformance 2 }
`

// MIB returns the module BUMPLESS-MIB in SMIv2 (RFC 2578).
func MIB() string {
	var m mib
	fmt.Fprintf(&m, mibHeader, revision, enterprise)
	var mandatory, names []string
	for _, g := range groups {
		m.group(g)
		mandatory = append(mandatory, g.name+"Group")
	}
	for _, n := range notifications {
		m.define(n.name+" NOTIFICATION-TYPE", n.description, "bumplessNotifications", n.oid.last(),
			list("OBJECTS", n.objects))
		names = append(names, n.name)
	}
	m.define("bumplessNotificationGroup NOTIFICATION-GROUP", "The notifications.", "bumplessGroups", 100,
		list("NOTIFICATIONS", names))
	fmt.Fprintf(&m, "\nbumplessCompliance MODULE-COMPLIANCE\n    STATUS current\n"+
		"    DESCRIPTION \"What every host implements.\"\n    MODULE\n    %s\n    ::= { bumplessCompliances 1 }\n\nEND\n",
		list("MANDATORY-GROUPS", append(mandatory, "bumplessNotificationGroup")))
	return m.String()
}

func (o oid) last() uint32 { return o[len(o)-1] }

type mib struct{ strings.Builder }

func list(keyword string, items []string) string {
	return keyword + " {\n        " + strings.Join(items, ",\n        ") + "\n    }"
}

// define writes a definition. A clause that starts with INDEX follows the description, and the others precede it.
func (m *mib) define(head, description, parent string, number uint32, clauses ...string) {
	const width = 72
	fmt.Fprintf(m, "\n%s\n", head)
	index := ""
	for _, c := range clauses {
		if strings.HasPrefix(c, "INDEX") {
			index = "    " + c + "\n"
		} else {
			fmt.Fprintf(m, "    %s\n", c)
		}
	}
	m.WriteString("    STATUS current\n    DESCRIPTION\n       ")
	used := 0
	for word := range strings.FieldsSeq(`"` + description + `"`) {
		if used += len(word) + 1; used > width {
			m.WriteString("\n       ")
			used = len(word) + 1
		}
		m.WriteString(" " + word)
	}
	fmt.Fprintf(m, "\n%s    ::= { %s %d }\n", index, parent, number)
}

func (m *mib) group(g *group) {
	parent, access := g.name, "MAX-ACCESS read-only"
	if g == changeGroup {
		access = "MAX-ACCESS accessible-for-notify"
	}
	if g.index == nil {
		fmt.Fprintf(m, "\n%s OBJECT IDENTIFIER ::= { bumplessObjects %d }\n", g.name, g.oid.last())
	} else {
		parent += "Entry"
		m.table(g)
	}
	var names []string
	for i, c := range g.columns {
		clauses := []string{"SYNTAX " + c.syntax.declaration()}
		if c.syntax.units != "" {
			clauses = append(clauses, fmt.Sprintf("UNITS %q", c.syntax.units))
		}
		m.define(g.name+c.name+" OBJECT-TYPE", c.description, parent, g.oidOf(i).last(), append(clauses, access)...)
		names = append(names, g.name+c.name)
	}
	m.define(g.name+"Group OBJECT-GROUP", g.description, "bumplessGroups", g.oid.last(), list("OBJECTS", names))
}

// table writes the definitions of a table, of its rows and of its index objects.
func (m *mib) table(g *group) {
	const hidden = "MAX-ACCESS not-accessible"
	entry := capitalised(g.name) + "Entry"
	var indexes, members []string
	member := func(name, declaration string) {
		members = append(members, g.name+name+" "+strings.Fields(declaration)[0])
	}
	for _, x := range g.index {
		indexes = append(indexes, g.name+x.name)
		member(x.name, x.syntax)
	}
	for _, c := range g.columns {
		member(c.name, c.syntax.declaration())
	}
	m.define(g.name+"Table OBJECT-TYPE", g.description, "bumplessObjects", g.oid.last(), "SYNTAX SEQUENCE OF "+entry, hidden)
	m.define(g.name+"Entry OBJECT-TYPE", "A row of "+g.name+"Table.", g.name+"Table", 1, "SYNTAX "+entry, hidden,
		list("INDEX", indexes))
	fmt.Fprintf(m, "\n%s\n", list(entry+" ::= SEQUENCE", members))
	for i, x := range g.index {
		m.define(g.name+x.name+" OBJECT-TYPE", x.description, g.name+"Entry", uint32(i+1), "SYNTAX "+x.syntax, hidden)
	}
}

// declaration returns the type as the MIB states it. SMIv2 allows no hyphen in a label, so in-sync becomes inSync.
func (s syntax) declaration() string {
	if s.values == nil {
		return s.name
	}
	var labels []string
	for i, value := range s.values {
		words := strings.Split(value, "-")
		for j := 1; j < len(words); j++ {
			words[j] = capitalised(words[j])
		}
		labels = append(labels, fmt.Sprintf("%s(%d)", strings.Join(words, ""), i+1))
	}
	return list("INTEGER", labels)
}

func capitalised(word string) string { return strings.ToUpper(word[:1]) + word[1:] }
