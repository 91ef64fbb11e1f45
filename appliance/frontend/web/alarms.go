package web

import (
	"crypto/sha256"
	"fmt"
	"html/template"
	"net/url"
	"slices"
	"strconv"
	"time"

	"bumpless/appliance/api"
)

func init() {
	addPage(page{Path: "/alarms", Template: "alarms", Section: "Alarms", Live: true, Load: func(r *request) (any, error) {
		var lists suppressedAlarms
		for _, a := range r.View.Suppressed {
			if a.Shelved != nil {
				lists.Shelved = append(lists.Shelved, a)
			} else {
				lists.Hidden = append(lists.Hidden, a)
			}
		}
		return lists, nil
	}})
	addPage(page{Path: "/alarms/{id}", Template: "alarm", Section: "Alarms", Live: true, Load: findAlarm})

	addAction("/alarms/{id}/acknowledge", handleAlarm(api.AcknowledgeAlarms))
	addAction("/alarms/{id}/shelve", handleAlarm(api.ShelveAlarms))
	addAction("/alarms/{id}/unshelve", handleAlarm(api.UnshelveAlarms))
	addConfirmed("/alarms/acknowledge", "Acknowledge all alarms", func(r *request, dryRun bool) (result, error) {
		return accepted(api.AcknowledgeAlarms.Call(r.Context(), r.Conn, api.HandleAlarmsRequest{All: true, DryRun: dryRun}))
	})

	addFuncs(template.FuncMap{"alarmItem": func(f frame, a api.Alarm) alarmItem {
		return alarmItem{a, f.May(api.EffectOperate)}
	}})
}

type suppressedAlarms struct{ Shelved, Hidden []api.Alarm }

// alarmItem is an alarm as the templates show it.
type alarmItem struct {
	api.Alarm
	MayOperate bool
}

// Anchor returns an ID for the alarm's element, with which an update of the page finds it again.
func (a alarmItem) Anchor() string {
	return fmt.Sprintf("alarm-%.6x", sha256.Sum256(fmt.Appendf(nil, "%#v", a.Key())))
}

// URL returns the path of the alarm's page if action is "", and otherwise the path of that action.
func (a alarmItem) URL(action string) string {
	if action != "" {
		action = "/" + action
	}
	return "/alarms/" + url.PathEscape(string(a.ID)) + action + "?subject=" + url.QueryEscape(a.Subject.String())
}

// New reports whether the alarm waits for a user to acknowledge it.
func (a alarmItem) New() bool { return a.Acknowledged == nil && a.Shelved == nil && a.HiddenBy == "" }

func findAlarm(r *request) (any, error) {
	for _, a := range slices.Concat(r.View.Alarms, r.View.Suppressed) {
		if string(a.ID) == r.PathValue("id") && a.Subject.String() == r.URL.Query().Get("subject") {
			return a, nil
		}
	}
	return nil, notFound("This alarm is no longer listed.")
}

func handleAlarm(e api.Endpoint[api.HandleAlarmsRequest, api.Accepted]) func(*request) (result, error) {
	return func(r *request) (result, error) {
		m := api.HandleAlarmsRequest{
			ID: api.AlarmID(r.PathValue("id")), Subject: r.FormValue("subject"), Exact: true,
			Reason: r.FormValue("reason"),
		}
		if e == api.ShelveAlarms {
			hours, err := strconv.ParseUint(r.FormValue("hours"), 10, 16)
			if err != nil {
				return result{}, badRequest("Select for how many hours the alarm is shelved.")
			}
			m.ForMs = (time.Duration(hours) * time.Hour).Milliseconds()
		}
		a, err := e.Call(r.Context(), r.Conn, m)
		res := result{Text: a.Text + " " + list(a.Plan)}
		if r.FormValue("details") != "" { // the alarm's own page can end with the alarm
			res.Next = "/alarms"
		}
		return res, err
	}
}
