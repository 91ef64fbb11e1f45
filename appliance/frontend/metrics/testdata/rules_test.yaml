# Run by TestAlertRules. Each rule has a case in which it fires and a case in which it stays quiet.
rule_files: [../rules.yaml]
tests:
  - name: two hosts report an alarm and one alert fires; shelved and hidden alarms fire none
    interval: 1m
    input_series:
      - series: 'bumpless_alarm_active{site="n", instance="a", id="guest.down", subject="main1", priority="urgent", state="new"}'
        values: 1x3 stale
      - series: 'bumpless_alarm_active{site="n", instance="b", id="guest.down", subject="main1", priority="urgent", state="new"}'
        values: 1x3 stale
      - series: 'bumpless_alarm_active{site="n", instance="a", id="lan.lost", subject="b/lan-b", priority="high", state="acknowledged"}'
        values: 1x3 stale
      - series: 'bumpless_alarm_active{site="n", instance="a", id="lan.lost", subject="c/lan-b", priority="high", state="shelved"}'
        values: 1x9
      - series: 'bumpless_alarm_active{site="n", instance="a", id="guest.down", subject="main2", priority="urgent", state="hidden"}'
        values: 1x9
      - series: 'bumpless_alarm_active{site="n", instance="a", id="alarm.test", subject="a", priority="low", state="new"}'
        values: 1x3 stale
    alert_rule_test:
      - eval_time: 2m
        alertname: BumplessAlarmUrgent
        exp_alerts:
          - exp_labels: {severity: "critical", site: "n", id: "guest.down", subject: "main1"}
            exp_annotations:
              summary: "Alarm guest.down main1 at n: act now."
      - eval_time: 2m
        alertname: BumplessAlarmHigh
        exp_alerts:
          - exp_labels: {severity: "warning", site: "n", id: "lan.lost", subject: "b/lan-b"}
            exp_annotations:
              summary: "Alarm lan.lost b/lan-b at n: act today."
      - eval_time: 2m
        alertname: BumplessAlarmLow
        exp_alerts:
          - exp_labels: {severity: "info", site: "n", id: "alarm.test", subject: "a"}
            exp_annotations:
              summary: "Alarm alarm.test a at n: act at the next visit."
      - eval_time: 5m
        alertname: BumplessAlarmUrgent
      - eval_time: 5m
        alertname: BumplessAlarmHigh
      - eval_time: 5m
        alertname: BumplessAlarmLow

  - name: the job disappears
    interval: 1m
    input_series:
      - series: 'up{site="n", instance="a", job="bumpless"}'
        values: 1x5 stale
    alert_rule_test:
      - eval_time: 9m
        alertname: BumplessNotScraped
      - eval_time: 12m
        alertname: BumplessNotScraped
        exp_alerts:
          - exp_labels: {severity: "critical", job: "bumpless"}
            exp_annotations:
              summary: "Prometheus has no target in the job bumpless, so no site is monitored."

  - name: one host is down and the other has an old view; another site is not affected
    interval: 1m
    input_series:
      - series: 'up{site="n", instance="a", job="bumpless"}'
        values: 1x20
      - series: 'up{site="n", instance="b", job="bumpless"}'
        values: 0x20
      - series: 'bumpless_view_fresh{site="n", instance="a"}'
        values: 1x2 0x17
      - series: 'up{site="s", instance="a", job="bumpless"}'
        values: 1x20
      - series: 'bumpless_view_fresh{site="s", instance="a"}'
        values: 1x20
    alert_rule_test:
      - eval_time: 4m
        alertname: BumplessSiteUnknown
      - eval_time: 6m
        alertname: BumplessSiteUnknown
        exp_alerts:
          - exp_labels: {severity: "critical", site: "n"}
            exp_annotations:
              summary: "No host of n reports a current state. Its alarms are unknown."
      - eval_time: 15m
        alertname: BumplessHostUnknown

  - name: a host may be off during its maintenance, but not afterwards
    interval: 1m
    input_series:
      - series: 'up{site="n", instance="a", job="bumpless"}'
        values: 1x20
      - series: 'up{site="n", instance="b", job="bumpless"}'
        values: 0x20
      - series: 'bumpless_view_fresh{site="n", instance="a"}'
        values: 1x20
      - series: 'bumpless_host_service{site="n", instance="a", host="b", state="maintenance"}'
        values: 1x9 0x10
    alert_rule_test:
      - eval_time: 9m
        alertname: BumplessHostUnknown
      - eval_time: 18m
        alertname: BumplessHostUnknown
        exp_alerts:
          - exp_labels: {severity: "warning", site: "n", job: "bumpless", instance: "b"}
            exp_annotations:
              summary: "Host b of n reports no current state. Check its management port."

  - name: one host without a leader is not a site without a leader
    interval: 1m
    input_series:
      - series: 'bumpless_has_leader{site="n", instance="a"}'
        values: 0x9
      - series: 'bumpless_has_leader{site="n", instance="b"}'
        values: 1x4 0x4
    alert_rule_test:
      - eval_time: 4m
        alertname: BumplessNoLeader
      - eval_time: 7m
        alertname: BumplessNoLeader
        exp_alerts:
          - exp_labels: {severity: "critical", site: "n"}
            exp_annotations:
              summary: "No host of n knows a leader, so no guest can move or fail over."

  - name: a move between two scrapes does not count as two instances
    interval: 1m
    input_series:
      - series: 'bumpless_guest_instance_running{site="n", instance="a", guest="hmi"}'
        values: 1 1 1 0 0 1 1 1 1
      - series: 'bumpless_guest_instance_running{site="n", instance="b", guest="hmi"}'
        values: 0 0 1 1 1 1 1 1 1
    alert_rule_test:
      - eval_time: 2m
        alertname: BumplessGuestRunsTwice
      - eval_time: 7m
        alertname: BumplessGuestRunsTwice
        exp_alerts:
          - exp_labels: {severity: "critical", site: "n", guest: "hmi"}
            exp_annotations:
              summary: "Two servers of n run hmi. Switch one of them off."

  - name: the first move over its budget fires, and a restart of the daemon does not
    interval: 1m
    input_series:
      - series: 'bumpless_moves_over_budget_total{site="n", instance="a", guest="hmi"}'
        values: 0 0 1 1 1
      - series: 'bumpless_moves_over_budget_total{site="n", instance="a", guest="main1"}'
        values: 3 3 0 0 0
    alert_rule_test:
      - eval_time: 1m
        alertname: BumplessBudgetExceeded
      - eval_time: 4m
        alertname: BumplessBudgetExceeded
        exp_alerts:
          - exp_labels: {severity: "warning", site: "n", guest: "hmi"}
            exp_annotations:
              summary: "A move of hmi at n has exceeded its budget. Read its record."

  - name: a move that has nearly used its budget fires for a day
    interval: 1h
    input_series:
      - series: 'bumpless_move_last_blackout_seconds{site="n", instance="a", guest="near"}'
        values: 0.28x30
      - series: 'bumpless_move_last_budget_seconds{site="n", instance="a", guest="near"}'
        values: 0.3x30
      - series: 'bumpless_move_last_timestamp_seconds{site="n", instance="a", guest="near"}'
        values: 0x30
      - series: 'bumpless_move_last_blackout_seconds{site="n", instance="a", guest="far"}'
        values: 0.1x30
      - series: 'bumpless_move_last_budget_seconds{site="n", instance="a", guest="far"}'
        values: 0.3x30
      - series: 'bumpless_move_last_timestamp_seconds{site="n", instance="a", guest="far"}'
        values: 0x30
      - series: 'bumpless_move_last_blackout_seconds{site="n", instance="a", guest="over"}'
        values: 0.4x30
      - series: 'bumpless_move_last_budget_seconds{site="n", instance="a", guest="over"}'
        values: 0.3x30
      - series: 'bumpless_move_last_timestamp_seconds{site="n", instance="a", guest="over"}'
        values: 0x30
    alert_rule_test:
      - eval_time: 23h
        alertname: BumplessBudgetNearlyUsed
        exp_alerts:
          - exp_labels: {severity: "info", site: "n", guest: "near"}
            exp_annotations:
              summary: "The last move of near at n has used over 90 % of its budget."
      - eval_time: 25h
        alertname: BumplessBudgetNearlyUsed

  - name: three restarts and four elections
    interval: 1m
    input_series:
      - series: 'bumpless_failovers_total{site="n", instance="a", guest="hmi"}'
        values: 0x60 1 2x9 3x5
      - series: 'bumpless_leader_changes_total{site="n", instance="a"}'
        values: 0x60 1 2 3x7 4x5
    alert_rule_test:
      - eval_time: 69m
        alertname: BumplessGuestRestartsOften
      - eval_time: 75m
        alertname: BumplessGuestRestartsOften
        exp_alerts:
          - exp_labels: {severity: "warning", site: "n", guest: "hmi"}
            exp_annotations:
              summary: "Guest hmi at n was restarted three times or more within an hour."
      - eval_time: 69m
        alertname: BumplessLeaderChangesOften
      - eval_time: 73m
        alertname: BumplessLeaderChangesOften
        exp_alerts:
          - exp_labels: {severity: "warning", site: "n"}
            exp_annotations:
              summary: "The leader of n keeps changing. Check the LANs and the disks."

  - name: a disk that lasts four days fires, and a disk that lasts a year does not
    interval: 1h
    input_series:
      - series: 'bumpless_storage_free_bytes{site="n", instance="a", component="fast"}'
        values: 1000-10x20
      - series: 'bumpless_storage_free_bytes{site="n", instance="a", component="slow"}'
        values: 1000-0.1x20
    alert_rule_test:
      - eval_time: 3h
        alertname: BumplessStorageFillsUp
      - eval_time: 9h
        alertname: BumplessStorageFillsUp
        exp_alerts:
          - exp_labels: {severity: "info", site: "n", instance: "a", component: "fast"}
            exp_annotations:
              summary: "fast of a at n will be full within 14 days."

  - name: a drill becomes overdue and a certificate nears its end
    interval: 1m
    input_series:
      - series: 'bumpless_drill_last_pass_timestamp_seconds{site="n", instance="a", kind="move"}'
        values: '-34559700x10'
      - series: 'bumpless_certificate_expiry_timestamp_seconds{site="n", instance="a", use="management"}'
        values: 2592300x10
      - series: 'bumpless_certificate_expiry_timestamp_seconds{site="n", instance="a", use="host"}'
        values: 2592300x10
    alert_rule_test:
      - eval_time: 4m
        alertname: BumplessDrillOverdue
      - eval_time: 6m
        alertname: BumplessDrillOverdue
        exp_alerts:
          - exp_labels: {severity: "info", site: "n", kind: "move"}
            exp_annotations:
              summary: "No move drill has passed at n for 400 days. Run one."
      - eval_time: 4m
        alertname: BumplessCertificateExpires
      - eval_time: 6m
        alertname: BumplessCertificateExpires
        exp_alerts:
          - exp_labels: {severity: "warning", site: "n", instance: "a", use: "management"}
            exp_annotations:
              summary: "Replace the management certificate of a at n before it expires."

  - name: refused logins fire, and refused commands do not
    interval: 1m
    input_series:
      - series: 'bumpless_refusals_total{site="n", instance="a", category="access"}'
        values: 0+1x10 20+10x5
      - series: 'bumpless_refusals_total{site="n", instance="a", category="command"}'
        values: 0+10x16
    alert_rule_test:
      - eval_time: 10m
        alertname: BumplessManyRefusals
      - eval_time: 14m
        alertname: BumplessManyRefusals
        exp_alerts:
          - exp_labels: {severity: "warning", site: "n"}
            exp_annotations:
              summary: "n has refused many logins or connections. Run `bumpless history audit`."
