package doctor

import (
	"bumpless/appliance/api"
	"errors"
	"io/fs"
	"os"
)

// checkAppliance returns the faults that an appliance has found while it applied its settings. dir is
// api.MachineFaults, which other hosts lack.
func checkAppliance(dir string) (found []Finding) {
	for _, cause := range api.AlarmCauses {
		text, err := os.ReadFile(cause.FileIn(dir))
		if err == nil {
			found = append(found, Finding{
				Severity: Warning, Summary: string(text), Impact: cause.ID.Type().Consequence, Remedy: readLog, raises: cause,
			})
		} else if !errors.Is(err, fs.ErrNotExist) {
			return append(found, notChecked("the appliance's settings", err, readLog))
		}
	}
	return found
}
