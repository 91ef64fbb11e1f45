package model

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// maxName is the most characters of a domain's name, and of a variable's name with all its components.
const maxName = 64

// Ref names an MMS variable or a data set.
type Ref struct{ Domain, Item string }

func (r Ref) String() string { return r.Domain + "/" + r.Item }

func dataSetRef(domain, name string) Ref { return Ref{domain, "LLN0$" + name} }

// Report is the configuration of one report control block. The server keeps the block's state and provides its
// variables.
type Report struct {
	Ref             Ref // such as LLN0$BR$Status01
	Buffered        bool
	ID              string
	DataSet         Ref
	ConfRev         uint32
	Options         Options
	Triggers        Trigger
	BufferTime      time.Duration
	IntegrityPeriod time.Duration
}

// Model is an IED with its MMS variables. It is immutable, and so safe for concurrent use.
type Model struct {
	IED IED

	root     Variable // its children are the domains
	dataSets map[Ref][]Ref
	reports  []Report
}

// New checks the IED and maps it to MMS. The caller must not modify the IED afterwards.
func New(ied IED) (*Model, error) {
	m := &Model{IED: ied, dataSets: map[Ref][]Ref{}}
	for _, d := range ied.Devices {
		if err := m.add(ied.Name+d.Inst, d); err != nil {
			return nil, fmt.Errorf("logical device %s: %w", ied.Name+d.Inst, err)
		}
	}
	return m, nil
}

func (m *Model) add(name string, d Device) error {
	if len(d.Nodes) == 0 || d.Nodes[0].Name() != "LLN0" {
		return errors.New("the first node is not LLN0")
	}
	if !isIdentifier(name) || len(name) > maxName || m.root.Child(name) != nil {
		return errors.New("the name is invalid or already in use")
	}
	domain := &Variable{Name: name}
	m.root.Children = append(m.root.Children, domain)
	for _, n := range d.Nodes {
		domain.Children = append(domain.Children, nodeVariable(n))
	}
	if len(d.GOOSE) > 0 {
		blocks := &Variable{Name: "GO"}
		for _, g := range d.GOOSE {
			blocks.Children = append(blocks.Children, gooseVariable(name, g))
		}
		domain.Children[0].Children = append(domain.Children[0].Children, blocks)
	}
	if err := domain.check(0); err != nil {
		return err
	}
	for _, s := range d.DataSets {
		if err := m.addDataSet(name, s); err != nil {
			return fmt.Errorf("data set %s: %w", s.Name, err)
		}
	}
	for _, r := range d.Reports {
		if err := m.addReports(name, r); err != nil {
			return fmt.Errorf("report control block %s: %w", r.Name, err)
		}
	}
	for _, g := range d.GOOSE {
		if _, ok := m.DataSet(dataSetRef(name, g.DataSet)); !ok {
			return fmt.Errorf("GOOSE control block %s: there is no data set %s", g.Name, g.DataSet)
		}
	}
	return nil
}

func isIdentifier(s string) bool {
	for i, c := range []byte(s) {
		if letter := c|0x20 >= 'a' && c|0x20 <= 'z'; !letter && (i == 0 || c != '_' && (c < '0' || c > '9')) {
			return false
		}
	}
	return s != ""
}

// check checks the names and the values below v. The names above them take up the given number of characters.
func (v *Variable) check(used int) error {
	if v.leaf != nil {
		return v.leaf.Type.MMS.Check(v.leaf.Value)
	}
	for _, c := range v.Children {
		if !isIdentifier(c.Name) || used+len(c.Name) > maxName || v.Child(c.Name) != c {
			return fmt.Errorf("the name %q is invalid, too long or already in use", c.Name)
		}
		if err := c.check(used + len(c.Name) + 1); err != nil {
			return fmt.Errorf("%s: %w", c.Name, err)
		}
	}
	return nil
}

func (m *Model) addDataSet(domain string, s DataSet) error {
	ref := dataSetRef(domain, s.Name)
	if !isIdentifier(s.Name) || m.dataSets[ref] != nil {
		return errors.New("the name is invalid or already in use")
	}
	if len(s.Members) == 0 || len(s.Members) > MaxMembers {
		return fmt.Errorf("%d members, want 1 to %d", len(s.Members), MaxMembers)
	}
	members := make([]Ref, len(s.Members))
	for i, member := range s.Members {
		if members[i] = (Ref{domain, member.item()}); m.Lookup(members[i]) == nil {
			return fmt.Errorf("there is no variable %s", members[i].Item)
		}
	}
	m.dataSets[ref] = members
	return nil
}

func (m *Model) addReports(domain string, r ReportControl) error {
	set := dataSetRef(domain, r.DataSet)
	if m.dataSets[set] == nil {
		return fmt.Errorf("there is no data set %s", r.DataSet)
	}
	if !isIdentifier(r.Name) || r.Instances < 1 || r.Instances > 99 {
		return errors.New("want a valid name and 1 to 99 instances")
	}
	fc := "RP"
	if r.Buffered {
		fc = "BR"
	}
	for i := range r.Instances {
		ref := Ref{domain, fmt.Sprintf("LLN0$%s$%s%02d", fc, r.Name, i+1)}
		m.reports = append(m.reports, Report{
			Ref: ref, Buffered: r.Buffered, ID: ref.String(), DataSet: set, ConfRev: r.ConfRev, Options: r.Options,
			Triggers: r.Triggers, BufferTime: r.BufferTime, IntegrityPeriod: r.IntegrityPeriod,
		})
	}
	return nil
}

// Domains returns the sorted names of the logical devices.
func (m *Model) Domains() (names []string) {
	for _, d := range m.root.Children {
		names = append(names, d.Name)
	}
	slices.Sort(names)
	return names
}

// Nodes returns the variables of the domain's logical nodes.
func (m *Model) Nodes(domain string) []*Variable {
	if d := m.root.Child(domain); d != nil {
		return d.Children
	}
	return nil
}

// Names returns the sorted names of the domain's variables and of all their components.
func (m *Model) Names(domain string) []string {
	names := (&Variable{Children: m.Nodes(domain)}).appendNames(nil, "")
	slices.Sort(names)
	return names
}

// Lookup returns the variable with the name, or nil.
func (m *Model) Lookup(ref Ref) *Variable {
	v := m.root.Child(ref.Domain)
	for name := range strings.SplitSeq(ref.Item, "$") {
		if v = v.Child(name); v == nil {
			break
		}
	}
	return v
}

// DataSetNames returns the sorted names of the domain's data sets.
func (m *Model) DataSetNames(domain string) (names []string) {
	for ref := range m.dataSets {
		if ref.Domain == domain {
			names = append(names, ref.Item)
		}
	}
	slices.Sort(names)
	return names
}

// DataSet returns the members of a data set, and whether the data set exists.
func (m *Model) DataSet(ref Ref) ([]Ref, bool) {
	members, ok := m.dataSets[ref]
	return members, ok
}

// Reports returns all report control blocks.
func (m *Model) Reports() []Report { return m.reports }

// Changes returns the reasons to report a variable of m to a client that knows the previous model.
func (m *Model) Changes(previous *Model, ref Ref) Trigger {
	v := m.Lookup(ref)
	if v == nil {
		return 0
	}
	return v.changes(previous.Lookup(ref))
}

// SameStructure reports whether the two models differ at most in their values.
func (m *Model) SameStructure(other *Model) bool {
	return m.root.sameStructure(&other.root) && slices.Equal(m.reports, other.reports) &&
		maps.EqualFunc(m.dataSets, other.dataSets, slices.Equal)
}
