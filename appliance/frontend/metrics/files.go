package metrics

import _ "embed"

// AlertRules is a rule file for Prometheus.
//
//go:embed rules.yaml
var AlertRules string

// Dashboard is a dashboard for Grafana, in JSON.
//
//go:embed dashboard.json
var Dashboard string
