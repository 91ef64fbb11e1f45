package main

import (
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
)

// comparedMiB is the guest size at which the goals compare Bumpless with multifd.
const comparedMiB = 4096

type goal struct {
	met  bool
	text string
}

// goals evaluates the goals whose figures have been measured. Times count until the guest's first frame, because the
// station bus shows that from outside.
func (r Results) goals() (list []goal) {
	add := func(met bool, format string, args ...any) {
		list = append(list, goal{met, fmt.Sprintf(format, args...)})
	}
	for _, z := range r.Sizes {
		if z.Warm != nil {
			add(z.Warm.FirstFrameS < 1, "%d MiB are evacuated in %.2f s (goal: under 1 s)", z.MiB, z.Warm.FirstFrameS)
		}
		if z.MiB != comparedMiB {
			continue
		}
		if z.Warm != nil && z.Multifd != nil {
			times := z.Multifd.FirstFrameS / z.Warm.FirstFrameS
			add(times >= 20, "at %d MiB that is %.0f times faster than multifd (goal: at least 20)", z.MiB, times)
		}
		if z.Cold != nil && z.Multifd != nil {
			times := z.Cold.FirstFrameS / z.Multifd.FirstFrameS
			add(times <= 1.15, "without a standby, %d MiB take %.2f times as long as multifd (goal: at most 1.15)",
				z.MiB, times)
		}
		if z.Cold != nil {
			add(z.Cold.StopMs <= 30, "without a standby, %d MiB stop for %.1f ms (goal: at most 30 ms)", z.MiB, z.Cold.StopMs)
		}
	}
	if r.Idle == nil {
		return list
	}
	with, without := r.Idle.With, r.Idle.Without
	cpu, rate := with.CPUPercent-without.CPUPercent, with.MbitPerS-without.MbitPerS
	add(cpu <= 5, "an idle standby costs %.1f %% of a core (goal: at most 5 %%)", cpu)
	add(rate <= 1, "an idle standby sends %.2f Mbit/s (goal: at most 1 Mbit/s)", rate)
	gap, spread := quantile(with.GapsMs, 0.5), quantile(without.GapsMs, 0.9)
	add(gap <= spread, "with a standby, the largest GOOSE gap in %v has a median of %.1f ms "+
		"(goal: at most %.1f ms, the 90th percentile without a standby)", window, gap, spread)
	// The first quarter is left out, because the heaps are still settling after the first copy.
	quarter := len(with.MemoryMiB) / 4
	early, late := quantile(with.MemoryMiB[quarter:2*quarter], 0.5), quantile(with.MemoryMiB[3*quarter:], 0.5)
	add(late <= 1.02*early, "over %.0f minutes, the servers' memory goes from %.0f to %.0f MiB (goal: at most 2 %% more)",
		with.Minutes, early, late)
	return list
}

// quantile returns the value below which the share q of the values lies. q is less than 1.
func quantile(values []float64, q float64) float64 {
	return slices.Sorted(slices.Values(values))[int(q*float64(len(values)))]
}

// method is one way to move the guest.
type method struct {
	name, colour string
	of           func(Size) *Move
}

var methods = []method{
	{"QEMU multifd with zstd", "#6e7781", func(z Size) *Move { return z.Multifd }},
	{"Bumpless without a standby", "#bc4c00", func(z Size) *Move { return z.Cold }},
	{"Bumpless with a warm standby", "#0969da", func(z Size) *Move { return z.Warm }},
}

func (r Results) print(out io.Writer) {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nMiB\tmethod\trunning s\tfirst frame s\tstop ms\tblackout ms\tbeforehand s\tprocesses' MiB")
	for _, z := range r.Sizes {
		for _, method := range methods {
			if m := method.of(z); m != nil {
				fmt.Fprintf(w, "%d\t%s\t%.2f\t%.2f\t%.0f\t%.0f\t%.1f\t%.0f + %.0f\n", z.MiB, method.name, m.RunningS,
					m.FirstFrameS, m.StopMs, m.BlackoutMs, m.BeforeS, m.SourceMiB, m.DestinationMiB)
			}
		}
	}
	if r.Idle != nil {
		fmt.Fprintln(w, "\nidle guest\tminutes\tCPU %\tvCPU %\tMbit/s\tlargest gaps in ms: median, 90 %, most")
		for i, p := range []Period{r.Idle.Without, r.Idle.With} {
			fmt.Fprintf(w, "%s a standby\t%.1f\t%.1f\t%.1f\t%.2f\t%.1f, %.1f, %.1f\n", []string{"without", "with"}[i], p.Minutes,
				p.CPUPercent, p.VCPUPercent, p.MbitPerS, quantile(p.GapsMs, 0.5), quantile(p.GapsMs, 0.9), slices.Max(p.GapsMs))
		}
	}
	fmt.Fprintln(w)
	for _, g := range r.goals() {
		fmt.Fprintf(w, "%s\t%s\n", map[bool]string{true: "met", false: "MISSED"}[g.met], g.text)
	}
	w.Flush()
}
