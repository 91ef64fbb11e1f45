package output

import (
	"encoding/json"
	"fmt"
	"strings"

	"bumpless/appliance/api"
)

// Moved describes a finished move. Figures is null if the migrator on the source host did not report its
// measurements.
type Moved struct {
	Move    string `json:"move"`
	Guest   string `json:"guest"`
	From    string `json:"from"`
	To      string `json:"to"`
	Outcome string `json:"outcome"`
	Reason  string `json:"reason,omitempty"`

	BudgetMs int      `json:"budget_ms"`
	Figures  *Figures `json:"figures"`
	// FirstFrame describes the guest's first station bus frame from the new host. It is null if it was not measured.
	FirstFrame *api.FirstFrame `json:"first_frame,omitempty"`

	compared bool // the move reached VERIFY, which compares the memory digests
}

// Figures holds the measurements of a move, taken by the migrator on the source host.
type Figures struct {
	Policy      string  `json:"policy"`
	StopMs      float64 `json:"stop_ms"`
	EstimateMs  float64 `json:"estimate_ms"`
	TotalS      float64 `json:"total_s"`
	LinkBytes   int64   `json:"link_bytes"`
	RAMBytes    uint64  `json:"ram_bytes"`
	DigestEqual bool    `json:"digest_equal"`
	Passes      uint32  `json:"passes"`
}

// phases maps the phases of a move to descriptions for operators.
var phases = map[string]string{
	"preparing":     "destination is preparing",
	"in-doubt":      "COMMIT was sent but not acknowledged; the cluster decides where the guest runs",
	"connect":       "connecting the migration processes",
	"stream":        "sending memory, the guest runs",
	"about-to-stop": "checking that the guest may be stopped",
	"stop":          "guest stopped",
	"drain":         "sending the remaining memory",
	"load":          "destination loads the guest",
	"ready":         "destination is ready, digests compared",
	"commit":        "committed: the source has handed the guest over",
	"running":       "guest runs at the destination",
	"rollback":      "rolling back",
	"resumed":       "rolled back: the guest continues at the source",
}

// newMoved builds a Moved from the last progress line of a move.
func newMoved(p api.Progress) Moved {
	m := Moved{
		Move:       p.Move,
		Guest:      p.Guest,
		From:       p.From,
		To:         p.To,
		Outcome:    p.Outcome,
		Reason:     p.Reason,
		BudgetMs:   p.BudgetMs,
		FirstFrame: p.FirstFrame,
	}
	var result struct {
		Figures
		BudgetMs int `json:"budget_ms"`
		Parts    struct {
			ReadyMs float64 `json:"ready_ms"`
		} `json:"parts"`
	}
	if p.Result != nil && json.Unmarshal(p.Result, &result) == nil {
		m.Figures, m.compared = &result.Figures, result.DigestEqual || result.Parts.ReadyMs > 0
		if result.BudgetMs > 0 {
			m.BudgetMs = result.BudgetMs // the downtime budget that the migrator enforced
		}
	}
	return m
}

func passLine(p api.Progress) string {
	return fmt.Sprintf("%s: pass %d  %d pages  held %s  queued %s  link %s at %s/s  estimate %.0f ms%s", p.Guest,
		p.Pass.Number, p.Pass.Pages,
		api.Size(p.Pass.HeldBytes), api.Size(p.Pass.QueuedBytes), api.Size(p.Pass.LinkBytes), api.Size(int64(p.Pass.LinkBytesPerS)),
		p.Pass.EstimateMs, budgetSuffix(p.BudgetMs))
}

// budgetSuffix returns the suffix " of N ms" for a downtime budget, or "" if the budget is unknown.
func budgetSuffix(budgetMs int) string {
	if budgetMs == 0 {
		return ""
	}
	return fmt.Sprintf(" of %d ms", budgetMs)
}

// moveSummary describes a finished move for operators.
func moveSummary(m Moved) string {
	text := fmt.Sprintf("guest %s %s from %s to %s", m.Guest, m.Outcome, m.From, m.To)
	if m.Outcome != "moved" {
		text = fmt.Sprintf("guest %s: move from %s to %s %s", m.Guest, m.From, m.To, m.Outcome)
	}
	if m.Reason != "" {
		text += ": " + m.Reason
	}
	if m.Figures == nil {
		return text
	}
	return text + "\n           " + strings.Join(m.figures(), ", ")
}

// figures formats the measurements of a move. It omits those of phases that the move did not reach.
func (m Moved) figures() []string {
	stopped := "never stopped"
	if m.Figures.StopMs > 0 {
		stopped = fmt.Sprintf("stopped %.1f ms%s", m.Figures.StopMs, budgetSuffix(m.BudgetMs))
	}
	list := []string{stopped}
	if m.Figures.EstimateMs > 0 {
		list = append(list, fmt.Sprintf("estimate %.1f ms", m.Figures.EstimateMs))
	}
	list = append(list, api.Size(m.Figures.LinkBytes)+" over the link", fmt.Sprintf("%.1f s in all", m.Figures.TotalS))
	if m.compared {
		list = append(list, "digests "+m.digests())
	}
	if m.FirstFrame != nil {
		list = append(list, m.firstFrameText())
	}
	return list
}

func (m Moved) firstFrameText() string {
	switch {
	case m.FirstFrame.Received:
		return fmt.Sprintf("first frame on the station bus %d ms after the handover", m.FirstFrame.AfterMs)
	case m.FirstFrame.IdleBefore:
		return "silent on the station bus, as before the move"
	}
	return fmt.Sprintf("NO FRAME on the station bus within %d ms: see `status` on %s", m.FirstFrame.AfterMs, m.To)
}

func (m Moved) digests() string {
	switch {
	case !m.compared:
		return "-"
	case m.Figures.DigestEqual:
		return "equal"
	}
	return "differ"
}

func printMoves(w *Screen, moves []Moved) {
	rows := [][]string{strings.Split("GUEST FROM TO OUTCOME STOP BUDGET ESTIMATE LINK TOTAL DIGESTS", " ")}
	for _, m := range moves {
		row := []string{m.Guest, m.From, m.To, m.Outcome, "-", fmt.Sprintf("%d ms", m.BudgetMs), "-", "-", "-", "-"}
		if g := m.Figures; g != nil {
			row[7], row[8], row[9] = api.Size(g.LinkBytes), fmt.Sprintf("%.1f s", g.TotalS), m.digests()
			if row[4] = "never"; g.StopMs > 0 {
				row[4] = fmt.Sprintf("%.1f ms", g.StopMs)
			}
			if g.EstimateMs > 0 {
				row[6] = fmt.Sprintf("%.1f ms", g.EstimateMs)
			}
		}
		rows = append(rows, row)
	}
	Table(w, rows)
}
