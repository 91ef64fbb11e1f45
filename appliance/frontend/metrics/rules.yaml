# Alert rules for Bumpless. Each target needs the labels job="bumpless", site, and instance with the host's name.
groups:
  - name: bumpless
    interval: 15s # Prometheus's default of 1m would delay an urgent alarm, and could miss a test alarm.
    rules:
      # These rules pass the site's own alarms on, once for each site. `bumpless alarm list` gives the remedy.
      - alert: BumplessAlarmUrgent
        expr: max by (site, id, subject) (bumpless_alarm_active{priority="urgent", state=~"new|acknowledged"})
        labels: {severity: critical}
        annotations:
          summary: >-
            Alarm {{ $labels.id }} {{ $labels.subject }} at {{ $labels.site }}: act now.
      - alert: BumplessAlarmHigh
        expr: max by (site, id, subject) (bumpless_alarm_active{priority="high", state=~"new|acknowledged"})
        labels: {severity: warning}
        annotations:
          summary: >-
            Alarm {{ $labels.id }} {{ $labels.subject }} at {{ $labels.site }}: act today.
      - alert: BumplessAlarmLow
        expr: max by (site, id, subject) (bumpless_alarm_active{priority="low", state=~"new|acknowledged"})
        labels: {severity: info}
        annotations:
          summary: >-
            Alarm {{ $labels.id }} {{ $labels.subject }} at {{ $labels.site }}: act at the next visit.

      # A site cannot report these faults itself.
      - alert: BumplessNotScraped
        expr: absent(up{job="bumpless"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: >-
            Prometheus has no target in the job bumpless, so no site is monitored.
      - alert: BumplessSiteUnknown
        expr: max by (site) (up{job="bumpless"}) unless on (site) (bumpless_view_fresh == 1)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: >-
            No host of {{ $labels.site }} reports a current state. Its alarms are unknown.
      - alert: BumplessHostUnknown
        expr: |
          (up{job="bumpless"} unless on (site, instance) (bumpless_view_fresh == 1))
          and on (site) (bumpless_view_fresh == 1)
          unless on (site, instance)
            label_replace(bumpless_host_service{state=~"maintenance|removed|asleep"} == 1, "instance", "$1", "host", "(.*)")
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            Host {{ $labels.instance }} of {{ $labels.site }} reports no current state. Check its management port.
      - alert: BumplessNoLeader
        expr: max by (site) (bumpless_has_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            No host of {{ $labels.site }} knows a leader, so no guest can move or fail over.
      - alert: BumplessGuestRunsTwice
        expr: sum by (site, guest) (bumpless_guest_instance_running) > 1
        # Hosts are scraped at different moments, so a move can look like this for one scrape interval.
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: >-
            Two servers of {{ $labels.site }} run {{ $labels.guest }}. Switch one of them off.

      # These rules need the history.
      - alert: BumplessBudgetExceeded
        expr: max by (site, guest) (increase(bumpless_moves_over_budget_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: >-
            A move of {{ $labels.guest }} at {{ $labels.site }} has exceeded its budget. Read its record.
      - alert: BumplessBudgetNearlyUsed
        expr: |
          max by (site, guest) (
            bumpless_move_last_blackout_seconds / bumpless_move_last_budget_seconds
            and time() - bumpless_move_last_timestamp_seconds < 86400
          ) > 0.9 <= 1
        labels: {severity: info}
        annotations:
          summary: >-
            The last move of {{ $labels.guest }} at {{ $labels.site }} has used over 90 % of its budget.
      - alert: BumplessGuestRestartsOften
        expr: max by (site, guest) (increase(bumpless_failovers_total[1h])) > 2.5
        labels: {severity: warning}
        annotations:
          summary: >-
            Guest {{ $labels.guest }} at {{ $labels.site }} was restarted three times or more within an hour.
      - alert: BumplessLeaderChangesOften
        expr: max by (site) (increase(bumpless_leader_changes_total[15m])) > 3.5
        labels: {severity: warning}
        annotations:
          summary: >-
            The leader of {{ $labels.site }} keeps changing. Check the LANs and the disks.
      - alert: BumplessStorageFillsUp
        expr: predict_linear(bumpless_storage_free_bytes[1d], 14 * 86400) < 0
        for: 6h
        labels: {severity: info}
        annotations:
          summary: >-
            {{ $labels.component }} of {{ $labels.instance }} at {{ $labels.site }} will be full within 14 days.
      - alert: BumplessDrillOverdue
        expr: time() - max by (site, kind) (bumpless_drill_last_pass_timestamp_seconds) > 400 * 86400
        labels: {severity: info}
        annotations:
          summary: >-
            No {{ $labels.kind }} drill has passed at {{ $labels.site }} for 400 days. Run one.
      - alert: BumplessCertificateExpires
        expr: bumpless_certificate_expiry_timestamp_seconds{use="management"} - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: >-
            Replace the management certificate of {{ $labels.instance }} at {{ $labels.site }} before it expires.
      - alert: BumplessManyRefusals
        expr: sum by (site) (increase(bumpless_refusals_total{category="access"}[10m])) > 20
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.site }} has refused many logins or connections. Run `bumpless history audit`.
