package web

import (
	"encoding/hex"
	"html/template"
	"net/url"

	"bumpless/appliance/api"
	"bumpless/watchdog/health"
)

func init() {
	addPage(page{Path: "/health", Template: "health", Section: "Health", Live: true})
	addAction("/health/accept", acceptFinding)
	addPage(page{Path: "/streams", Template: "streams", Section: "Streams", Live: true})
	addFuncs(template.FuncMap{
		"healthSymbol": symbolOfHealth, "streamSymbol": symbolOfStream, "milliseconds": api.Milliseconds,
		"findingID": func(host string, f health.Finding) string {
			return hex.EncodeToString([]byte(host + " " + f.Source + " " + f.Component + " " + f.Rule))
		},
		"streamTable": func(streams []api.StreamStatus, fresh bool) any {
			return map[string]any{"Streams": streams, "Fresh": fresh}
		},
	})
}

func symbolOfHealth(state health.State, fresh bool) string {
	switch {
	case state == health.Failing || state == health.Degraded:
		return "caution"
	case state == health.OK && fresh:
		return "fine"
	}
	return "unknown"
}

func symbolOfStream(s api.StreamStatus, fresh bool) string {
	switch {
	case !fresh || s.State == "unknown":
		return "unknown"
	case s.State == "on-time":
		return "fine"
	}
	return "caution"
}

func acceptFinding(r *request) (result, error) {
	done, err := accepted(api.AcceptFinding.Call(r.Context(), r.Conn, api.AcceptRequest{
		Host: r.FormValue("host"), Component: r.FormValue("component"), Rule: r.FormValue("rule"),
		Reason: r.FormValue("reason"), Withdraw: checked(r, "withdraw"),
	}))
	done.Next = "/health#" + url.PathEscape(r.FormValue("host"))
	return done, err
}
