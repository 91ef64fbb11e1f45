package firmwarestate

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"bumpless/appliance/api"
	"bumpless/appliance/vm/firmware"
	"bumpless/ha/replicated"
)

// Set replaces the firmware state of a stopped guest in the name of a user, and sets the previous state aside on this
// host. s is the newest cluster state. An error of the request is a *replicated.Refusal or an *api.Refusal.
func (k *Keeper) Set(
	ctx context.Context, s replicated.State, by replicated.Requester, r api.FirmwareRequest,
) (api.Accepted, error) {
	c := replicated.Command{
		Version:     replicated.CommandVersion,
		By:          by,
		SetFirmware: &replicated.SetFirmware{Guest: r.Guest},
	}
	if err := replicated.Check(s, c).Err(); err != nil { // which also validates the name for use in a path
		return api.Accepted{}, err
	}
	if s.Hosts[k.Self].Role != replicated.Server {
		return api.Accepted{}, &replicated.Refusal{Code: replicated.NotAllowed,
			Text: "host " + k.Self + " is a witness, which has no access to firmware state: run the command on a server"}
	}
	g := k.guest(r.Guest)
	previous, unreadable := k.read(s.Guests[r.Guest].Firmware)
	next, text, err := g.requested(r)
	if err != nil {
		return api.Accepted{}, err
	}
	if r.KeepTPM {
		if unreadable != nil {
			return api.Accepted{}, api.Refusef("missing-prerequisite", "cannot keep the TPM: %v", unreadable)
		}
		delete(next, firmware.TPMFile)
		if tpm, has := previous[firmware.TPMFile]; has {
			next[firmware.TPMFile] = tpm
		}
		text += ", but keeps its TPM"
	}
	packed, err := next.Pack()
	if err == nil {
		c.SetFirmware.SealedFirmware, err = Seal(s, packed)
	}
	if err == nil {
		err = replicated.Check(s, c).Err()
	}
	if err != nil || r.DryRun {
		return api.Accepted{Text: api.DryRunText(text)}, err
	}
	if len(previous) > 0 && previous.Digest() != next.Digest() {
		name, err := g.keepAside(s, previous)
		if err != nil {
			return api.Accepted{}, fmt.Errorf("set the previous firmware state aside: %w", err)
		}
		text += fmt.Sprintf("; its previous state is set aside on host %s as %s", k.Self, name)
	}
	return api.Accepted{Text: text}, k.Submit(ctx, c)
}

// requested returns the state that r asks for, and a sentence that describes it.
func (g *guest) requested(r api.FirmwareRequest) (s firmware.State, text string, err error) {
	packed, text := r.Firmware, "guest "+g.name+" gets the given UEFI variables and TPM state"
	switch {
	case len(packed) > 0 && r.SetAside != "":
		return nil, "", &replicated.Refusal{Code: replicated.Malformed, Text: "firmware and set_aside exclude each other"}
	case r.SetAside != "":
		text = "guest " + g.name + " gets the UEFI variables and TPM state " + r.SetAside
		if packed, err = os.ReadFile(g.folder.path(asideDir, filepath.Base("/"+r.SetAside))); err != nil {
			names := []string{"none"}
			if files, _ := os.ReadDir(g.folder.path(asideDir)); len(files) > 0 {
				names = nil
				for _, f := range files {
					names = append(names, f.Name())
				}
			}
			return nil, "", &replicated.Refusal{Code: replicated.NotFound, Text: fmt.Sprintf(
				"host %s has not set aside a state %.80q of guest %s; it has: %s",
				g.k.Self, r.SetAside, g.name, strings.Join(names, ", "))}
		}
	case len(packed) == 0:
		return firmware.State{}, "guest " + g.name + " gets new firmware state", nil
	}
	if s, err = firmware.Unpack(packed, firmware.AllFiles); err != nil {
		return nil, "", &replicated.Refusal{Code: replicated.Malformed,
			Text: fmt.Sprintf("the UEFI variables and TPM state of guest %s: %v", g.name, err)}
	}
	return s, text, nil
}

// keepAside sets files aside, in a folder with a label, so that they are deleted with the guest.
func (g *guest) keepAside(s replicated.State, files firmware.State) (name string, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	m, err := g.folder.readLabel()
	if err == nil && m.Birth == 0 {
		err = g.void(s, m)
	}
	if err != nil {
		return "", err
	}
	return g.folder.setAside(files)
}
