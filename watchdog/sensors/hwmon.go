package sensors

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"strings"

	"bumpless/watchdog/health"
)

// hwmon is a Source for the temperatures and fans that the kernel's drivers report
// (Documentation/hwmon/sysfs-interface.rst).
type hwmon struct {
	root
	turned map[string]bool // the fans that have had a speed above 0, by component name
}

func (h *hwmon) Name() string { return "hwmon" }

func (h *hwmon) Read(context.Context) (list []health.Observation, err error) {
	for _, dir := range h.glob("sys/class/hwmon/hwmon[0-9]*") {
		chip := chipAt(dir)
		for _, input := range glob(dir, "temp[0-9]*_input") {
			if o, ok := chip.temperature(strings.TrimSuffix(input, "_input")); ok {
				list = append(list, o)
			}
		}
		for _, input := range glob(dir, "fan[0-9]*_input") {
			if o, ok := chip.fan(strings.TrimSuffix(input, "_input"), h.turned); ok {
				list = append(list, o)
			}
		}
	}
	if len(list) == 0 {
		return nil, absent("the kernel has no driver for a temperature or fan sensor; the BMC may report them")
	}
	return list, nil
}

type chip struct{ driver, name string }

// chipAt returns the chip in dir, with a name that is stable across boots. The hwmon numbers are not stable.
func chipAt(dir string) chip {
	driver := cmp.Or(text(dir, "name"), "unnamed")
	device, err := filepath.EvalSymlinks(filepath.Join(dir, "device"))
	if name := filepath.Base(device); err == nil && strings.HasPrefix(name, driver) {
		return chip{driver, name}
	} else if err == nil {
		return chip{driver, driver + " " + name}
	}
	return chip{driver, driver}
}

// boardChips are the driver name prefixes of mainboard sensor chips. Their unconnected inputs report arbitrary values
// and thresholds.
var boardChips = []string{"nct", "it8", "w83", "f71", "sch", "asus", "acpitz"}

func (c chip) onBoard() bool {
	return slices.ContainsFunc(boardChips, func(p string) bool { return strings.HasPrefix(c.driver, p) })
}

// lowestLimit is the lowest plausible temperature threshold in degrees C. A lower threshold counts as not set.
const lowestLimit = 40

func (c chip) temperature(at string) (o health.Observation, ok bool) {
	value, ok := number(at + "_input")
	if !ok || text(at+"_fault") == "1" {
		return o, false
	}
	o = health.Observation{Rule: "temperature", Component: c.input(at), Value: value / 1000}
	if c.onBoard() {
		o.Rule = "board_temperature"
		return o, true
	}
	limit := func(name string) float64 {
		if n, ok := number(at + name); ok && n >= lowestLimit*1000 && n <= 200_000 {
			return n / 1000
		}
		return 0
	}
	o.Degraded, o.Failing = limit("_max"), limit("_crit")
	// Intel CPUs report the same temperature for the warning and the critical threshold
	if o.Failing > 0 && o.Degraded >= o.Failing {
		o.Degraded = 0
	}
	return o, true
}

func (c chip) input(at string) string {
	return c.name + " " + cmp.Or(text(at+"_label"), filepath.Base(at))
}

// fan reads one fan input. It returns false if no fan is connected, which is assumed if the input has no minimum speed
// and has never shown rotation. Mainboard sensor chips set the alarm flag of every input whose minimum speed is 0, so
// that flag is ignored for such inputs.
func (c chip) fan(at string, turned map[string]bool) (o health.Observation, ok bool) {
	speed, ok := number(at + "_input")
	if !ok {
		return o, false
	}
	least, hasMinimum := number(at + "_min")
	o = health.Observation{Rule: "fan", Component: c.input(at)}
	turned[o.Component] = turned[o.Component] || speed > 0
	switch {
	case text(at+"_fault") == "1" || speed == 0 && (least > 0 || turned[o.Component]):
		o.Value, o.Text = 1, "the fan does not turn"
	case speed == 0:
		return o, false
	case speed < least || text(at+"_alarm") == "1" && (least > 0 || !hasMinimum):
		o.Value, o.Text = 1, "the fan is too slow"
	}
	return o, true
}
