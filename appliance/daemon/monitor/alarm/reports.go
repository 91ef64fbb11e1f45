package alarm

import (
	"cmp"
	"time"

	"bumpless/appliance/api"
	"bumpless/ha/replicated"
)

// received is the newest report of another host.
type received struct {
	report api.HostReport
	madeAt time.Time // by this host's monotonic clock
}

// Contribute registers a function that adds its observations to each report of this host. The function runs for every
// ping, so it must not block, and it must bound what it adds.
func (r *Registry) Contribute(add func(*api.HostReport)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.contributors = append(r.contributors, add)
}

// Receive stores the reports of other hosts, unless newer ones are known. askedAt is when the request for them was
// sent. Each report's age is counted back from askedAt, so a report that hosts pass back and forth never appears newer
// than it is.
func (r *Registry) Receive(askedAt time.Time, reports map[string]api.AgedReport) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for host, aged := range reports {
		madeAt := askedAt.Add(-max(0, aged.Age))
		if host != r.host && madeAt.After(r.received[host].madeAt) {
			r.announce(r.received[host].report.Alarms, aged.Alarms)
			r.received[host] = received{bounded(aged.HostReport), madeAt}
		}
	}
}

// Reports returns the current report of this host and the newest report of each other host, by host. A host that has
// not answered since this daemon started has none. The caller must not modify the reports.
func (r *Registry) Reports() map[string]api.AgedReport {
	r.mu.Lock()
	r.update()
	own, contributors := api.HostReport{Alarms: r.delays.Alarms()}, r.contributors
	if len(own.Alarms) > api.MaxReportedAlarms {
		own.OmittedSinceMs = cmp.Or(r.omittedSinceMs, time.Now().UnixMilli())
	}
	r.omittedSinceMs = own.OmittedSinceMs
	r.mu.Unlock()
	reports := r.Received()
	for _, add := range contributors {
		add(&own)
	}
	reports[r.host] = api.AgedReport{HostReport: bounded(own)}
	return reports
}

// Received is like Reports, but omits this host's report, which is expensive to make.
func (r *Registry) Received() map[string]api.AgedReport {
	r.mu.Lock()
	defer r.mu.Unlock()
	reports := map[string]api.AgedReport{}
	for host, got := range r.received {
		reports[host] = api.AgedReport{HostReport: got.report, Age: time.Since(got.madeAt)}
	}
	return reports
}

// bounded returns the report truncated to the size limits of api.HostReport.
func bounded(r api.HostReport) api.HostReport {
	n := min(len(r.Alarms), api.MaxReportedAlarms)
	r.Omitted += len(r.Alarms) - n
	r.Alarms = append([]api.Alarm(nil), r.Alarms[:n]...)
	for i, a := range r.Alarms {
		r.Alarms[i].Text = replicated.ClipTo(api.MaxAlarmText, a.Text)
	}
	r.Paths = r.Paths[:min(len(r.Paths), api.MaxReportedPaths)]
	return r
}
