package main

import (
	"fmt"
	"strings"
)

// chart returns an SVG image with a group of bars for each guest size. A bar is the time until the guest's first frame
// from the other server.
func (r Results) chart() string {
	const width, left, longest, top, bar, space = 720, 70, 570, 64, 20, 14
	most := 0.0
	for _, z := range r.Sizes {
		for _, method := range methods {
			if m := method.of(z); m != nil {
				most = max(most, m.FirstFrameS)
			}
		}
	}
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	group := len(methods)*bar + space
	line(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" font-size="13">`,
		width, top+len(r.Sizes)*group)
	line(`<rect width="100%%" height="100%%" fill="#fff"/>`)
	line(`<text x="12" y="22" font-weight="bold">Time until a guest publishes from the other server, at 1 Gbit/s</text>`)
	for i, method := range methods {
		line(`<rect x="%d" y="36" width="12" height="12" fill="%s"/><text x="%d" y="47">%s</text>`,
			12+225*i, method.colour, 29+225*i, method.name)
	}
	for i, z := range r.Sizes {
		y := top + i*group
		line(`<text x="%d" y="%d" text-anchor="end">%.3g GiB</text>`, left-10, y+bar+14, float64(z.MiB)/1024)
		for j, method := range methods {
			if m := method.of(z); m != nil {
				length := longest * m.FirstFrameS / most
				line(`<rect x="%d" y="%d" width="%.1f" height="%d" fill="%s"/><text x="%.1f" y="%d">%.2f s</text>`,
					left, y+j*bar, length, bar-2, method.colour, left+length+6, y+j*bar+14, m.FirstFrameS)
			}
		}
	}
	line(`</svg>`)
	return b.String()
}
