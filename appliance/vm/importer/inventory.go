package importer

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"bumpless/appliance/config"
)

// machinesGroup is the group of a SEAPATH inventory whose hosts are virtual machines.
const machinesGroup = "VMs"

// group is a group of an Ansible inventory. An inventory may define parts of it in several places.
type group struct {
	hosts    map[string]map[string]any // variables, by host
	vars     map[string]any
	children []string
	depth    int // deepest nesting level at which the group appears; variables of deeper groups take precedence
}

// inventory holds the groups of an Ansible inventory, by name.
type inventory map[string]*group

func (v inventory) read(groups map[string]any, depth int) {
	for name, body := range groups {
		fields, _ := body.(map[string]any)
		g := v[name]
		if g == nil {
			g = &group{hosts: map[string]map[string]any{}, vars: map[string]any{}}
			v[name] = g
		}
		if name != "all" {
			g.depth = max(g.depth, depth, 1)
		}
		hosts, _ := fields["hosts"].(map[string]any)
		for host, given := range hosts {
			vars, _ := given.(map[string]any)
			if g.hosts[host] == nil {
				g.hosts[host] = map[string]any{}
			}
			maps.Copy(g.hosts[host], vars)
		}
		vars, _ := fields["vars"].(map[string]any)
		maps.Copy(g.vars, vars)
		children, _ := fields["children"].(map[string]any)
		g.children = slices.AppendSeq(g.children, maps.Keys(children))
		v.read(children, g.depth+1)
	}
}

// members returns the sorted hosts of a group and of its descendants.
func (v inventory) members(name string) (hosts []string) {
	seen := map[string]bool{}
	for queue := []string{name}; len(queue) > 0; queue = queue[1:] {
		if g := v[queue[0]]; g != nil && !seen[queue[0]] {
			seen[queue[0]] = true
			hosts, queue = slices.AppendSeq(hosts, maps.Keys(g.hosts)), append(queue, g.children...)
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// variables returns the Ansible variables of a virtual machine, with Ansible's precedence. The result general lists the
// variables that the machine inherits from a group that also contains other kinds of hosts.
func (v inventory) variables(machine string) (all map[string]any, general map[string]bool) {
	all, general = map[string]any{}, map[string]bool{}
	names := slices.SortedFunc(maps.Keys(v), func(a, b string) int {
		return cmp.Or(cmp.Compare(v[a].depth, v[b].depth), cmp.Compare(a, b))
	})
	machines := v.members(machinesGroup)
	for _, name := range names {
		members := v.members(name)
		if name != "all" && !slices.Contains(members, machine) {
			continue
		}
		for key, value := range v[name].vars {
			all[key] = value
			general[key] = name == "all" ||
				slices.ContainsFunc(members, func(host string) bool { return !slices.Contains(machines, host) })
		}
	}
	for _, name := range names {
		for key, value := range v[name].hosts[machine] {
			all[key], general[key] = value, false
		}
	}
	return all, general
}

func readInventory(name string, text []byte) (inventory, error) {
	tree, err := config.ReadTree(name, text)
	if err != nil {
		return nil, err
	}
	v := inventory{}
	if v.read(tree, 0); len(v.members(machinesGroup)) == 0 {
		return nil, fmt.Errorf("%s has no group %s with hosts", name, machinesGroup)
	}
	return v, nil
}

// IsInventory reports whether a YAML file is an Ansible inventory with virtual machines.
func IsInventory(name string, text []byte) bool {
	_, err := readInventory(name, text)
	return err == nil
}

// FromInventory imports the virtual machines of a SEAPATH inventory. If only is not empty, it imports just that
// machine.
func FromInventory(name string, text []byte, only string, o Options) ([]Imported, error) {
	v, err := readInventory(name, text)
	if err != nil {
		return nil, err
	}
	var list []Imported
	machines := v.members(machinesGroup)
	for _, machine := range machines {
		if only != "" && only != machine {
			continue
		}
		all, general := v.variables(machine)
		one, err := fromVariables(machine, all, general, o)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", machine, err)
		}
		list = append(list, one)
	}
	if len(list) == 0 {
		return nil, fmt.Errorf("%s has no virtual machine %q, only %s", name, only, strings.Join(machines, ", "))
	}
	return list, nil
}
