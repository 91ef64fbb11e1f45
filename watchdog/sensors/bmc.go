package sensors

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"time"

	"bumpless/watchdog/fence"
	"bumpless/watchdog/health"
)

// A BMC is polled only once a minute, because it responds slowly and some requests keep the host's CPU waiting.
const (
	bmcInterval = time.Minute
	bmcTimeout  = 30 * time.Second
)

// localBMC is a Source that reads this machine's BMC through the kernel's IPMI driver.
type localBMC struct {
	root
	board fence.LocalBoard
}

func (b *localBMC) Name() string                       { return "bmc" }
func (b *localBMC) Pace() (every, limit time.Duration) { return bmcInterval, bmcTimeout }

func (b *localBMC) Read(ctx context.Context) ([]health.Observation, error) {
	path := b.path("dev/ipmi0")
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return nil, absent("no /dev/ipmi0: load the module `ipmi_devintf`, and `ipmi_si` where there is a BMC")
	case info.Mode().IsRegular():
		return recorded(path)
	}
	return readBoard(ctx, &b.board)
}

func readBoard(ctx context.Context, b fence.Board) ([]health.Observation, error) {
	list, err := b.Sensors(ctx)
	if err == nil && len(list) == 0 {
		return nil, absent("the BMC has no sensors")
	}
	return bmcObservations(list), err
}

// maxRecorded is the size limit, in bytes, of a fixture file with BMC sensor readings.
const maxRecorded = 1 << 20

func recorded(path string) ([]health.Observation, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var list []fence.Sensor
	if err := json.NewDecoder(io.LimitReader(f, maxRecorded)).Decode(&list); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return bmcObservations(list), nil
}

// remoteBMC is a Source that reads this machine's BMC over the LAN, for Redfish or when the kernel has no driver.
type remoteBMC struct {
	kind  string
	board fence.Board
}

func (b *remoteBMC) Name() string                       { return b.kind }
func (b *remoteBMC) Pace() (every, limit time.Duration) { return bmcInterval, bmcTimeout }

func (b *remoteBMC) Read(ctx context.Context) ([]health.Observation, error) {
	defer b.board.Close() // many BMCs allow only four sessions, and fencing keeps some open
	return readBoard(ctx, b.board)
}

// bmcObservations converts a BMC's sensor readings to health observations. Temperatures that are too low get their own
// health rule, so that they are never reported as overheating.
func bmcObservations(sensors []fence.Sensor) (list []health.Observation) {
	cold := health.Observation{Rule: "bmc_cold", Component: "temperatures"}
	temperatures := false
	for _, s := range sensors {
		o := health.Observation{
			Rule:         "bmc_sensor",
			Component:    s.Name,
			Value:        float64(s.Severity),
			Text:         s.State,
			DisplayValue: s.State,
		}
		if s.Kind == fence.SensorCold {
			o.Value = 0
			cold.Value, cold.Text, cold.DisplayValue = 1, "the server is too cold", s.Name+" "+s.State
		}
		if s.Kind == fence.SensorTemperature || s.Kind == fence.SensorCold {
			o.Rule, o.Text = "bmc_temperature", severities[min(max(0, int(o.Value)), len(severities)-1)]
			temperatures = true
		}
		list = append(list, o)
	}
	if temperatures {
		list = append(list, cold)
	}
	return list
}

// severities describes each BMC temperature severity, indexed by its number.
var severities = []string{
	"temperature",
	"temperature above its non-critical threshold",
	"temperature above its critical threshold",
	"temperature above its non-recoverable threshold",
}
