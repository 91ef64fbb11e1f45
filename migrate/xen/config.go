package xen

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
)

// Identity holds the names that differ between the instances of a guest on different hosts.
type Identity struct {
	Domain     string   // the Xen domain's name
	Interfaces []string // the network interfaces' names, in configuration order
}

// fields is a JSON object whose values stay unparsed, so that only the fields that are set change.
type fields map[string]json.RawMessage

func (f fields) set(name string, value any) (err error) {
	f[name], err = json.Marshal(value)
	return err
}

// apply returns the guest's libxl JSON configuration with the domain and interface names replaced.
func (i Identity) apply(config []byte) ([]byte, error) {
	var all, domain fields
	err := json.Unmarshal(bytes.TrimRight(config, "\x00"), &all)
	if err == nil {
		err = json.Unmarshal(all["c_info"], &domain)
	}
	if err == nil && domain == nil {
		err = errors.New("it is null")
	}
	if err != nil {
		return nil, fmt.Errorf("rename the guest: its configuration has no c_info: %w", err)
	}
	if err := domain.set("name", i.Domain); err != nil {
		return nil, err
	}
	if err := all.set("c_info", domain); err != nil {
		return nil, err
	}
	if err := i.applyInterfaces(all); err != nil {
		return nil, fmt.Errorf("rename the guest's interfaces: %w", err)
	}
	b, err := json.Marshal(all)
	return append(b, 0), err
}

func (i Identity) applyInterfaces(all fields) error {
	if len(i.Interfaces) == 0 {
		return nil
	}
	var nics []fields
	if err := json.Unmarshal(all["nics"], &nics); err != nil {
		return err
	}
	if len(nics) != len(i.Interfaces) {
		return fmt.Errorf("the running guest has %d interfaces, but its definition has %d; "+
			"the definition was changed after the guest started", len(nics), len(i.Interfaces))
	}
	for n, name := range i.Interfaces {
		if nics[n] == nil {
			return fmt.Errorf("interface %d is empty", n)
		}
		if err := nics[n].set("ifname", name); err != nil {
			return err
		}
	}
	return all.set("nics", nics)
}
