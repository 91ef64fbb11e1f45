package main

import (
	"runtime/debug"
)

// release is the release number. A release build may set it with the linker flag -X main.release=….
var release = "0.1.0-dev"

// version returns the release number and the commit that the program was built from, because two builds of one release
// can differ.
func version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return release
	}
	return versionOf(release, info.Settings)
}

func versionOf(release string, settings []debug.BuildSetting) string {
	noted := map[string]string{}
	for _, s := range settings {
		noted[s.Key] = s.Value
	}
	commit := noted["vcs.revision"]
	if commit == "" { // built outside a checkout, or without git
		return release
	}
	text := release + " (commit " + commit[:min(len(commit), 12)]
	if at := noted["vcs.time"]; at != "" {
		text += " of " + at
	}
	if noted["vcs.modified"] == "true" {
		text += ", with changes that are not committed"
	}
	return text + ")"
}
