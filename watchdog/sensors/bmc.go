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

// A BMC answers slowly, and its host's CPU waits for some: it is asked once a minute.
const (
	bmcEvery = time.Minute
	bmcLimit = 30 * time.Second
)

// localBMC is this machine's, through the kernel's driver.
type localBMC struct {
	root
	board fence.LocalBoard
}

func (b *localBMC) Name() string                       { return "bmc" }
func (b *localBMC) Pace() (every, limit time.Duration) { return bmcEvery, bmcLimit }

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
	return judgeBMC(list), err
}

// maxRecorded sensors in a file, in bytes.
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
	return judgeBMC(list), nil
}

// remoteBMC is this machine's BMC over the LAN: by Redfish, or where the kernel has no driver.
type remoteBMC struct {
	config fence.Config
	board  fence.Board
}

func (b *remoteBMC) Name() string                       { return b.config.Kind }
func (b *remoteBMC) Pace() (every, limit time.Duration) { return bmcEvery, bmcLimit }

func (b *remoteBMC) Read(ctx context.Context) (_ []health.Observation, err error) {
	if b.board == nil {
		if b.board, err = fence.OpenBoard(b.config); err != nil {
			return nil, err
		}
	}
	defer b.board.Close() // many BMCs have four sessions, and the hosts' fences keep theirs
	return readBoard(ctx, b.board)
}

func judgeBMC(sensors []fence.Sensor) (list []health.Observation) {
	for _, s := range sensors {
		o := health.Observation{Rule: "bmc_sensor", Component: s.Name, Value: float64(s.Severity), Text: s.State, DisplayValue: s.State}
		if s.Kind == fence.SensorTemperature {
			o.Rule, o.Text = "bmc_temperature", severities[min(max(0, s.Severity), len(severities)-1)]
		}
		list = append(list, o)
	}
	return list
}

// severities in words, by their number.
var severities = []string{"temperature", "temperature beyond its non-critical threshold", "temperature beyond its critical threshold", "temperature beyond its non-recoverable threshold"}
