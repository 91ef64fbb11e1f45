package manual

import (
	"io/fs"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"bumpless/appliance/docs"
)

func TestRender(t *testing.T) {
	files := fstest.MapFS{
		"b.md": {},
		"guide/a.md": {Data: []byte("# Run `it`, now\n## Twice\n## Twice\n" +
			"[b](../b.md#x) [the *code*](../../README.md) [js](javascript:alert(1)) <script>alert(1)</script>\n\n" +
			"| alarm | \"remedy\" |\n|---|--:|\n| `lan.lost` | Plug it in. |\n\n    <pre>\n")},
	}
	p, err := Render(files, "guide/a", "/docs/")
	if err != nil || p.Title != "Run it, now" {
		t.Fatalf("Render() has the title %q, %v", p.Title, err)
	}
	for _, want := range []string{
		`<h1 id="run-it-now">`, `<h2 id="twice">`, `<h2 id="twice-1">`, `<a href="/docs/b#x">b</a> the <em>code</em> `,
		`<tr id="lan.lost">`, `<td data-label="&quot;remedy&quot;">Plug`, `<pre tabindex="0"><code>&lt;pre&gt;`,
	} {
		if !strings.Contains(string(p.HTML), want) {
			t.Errorf("the page lacks %s:\n%s", want, p.HTML)
		}
	}
	if bad := regexp.MustCompile(`<script|javascript:|style=`).FindString(string(p.HTML)); bad != "" {
		t.Errorf("the page contains %s:\n%s", bad, p.HTML)
	}
}

func TestAllLinksOfTheDocumentationResolve(t *testing.T) {
	pages := map[string]string{}
	err := fs.WalkDir(docs.Files, ".", func(path string, _ fs.DirEntry, err error) error {
		if name, isPage := strings.CutSuffix(path, ".md"); isPage && err == nil {
			p, err := Render(docs.Files, name, "/")
			pages[name] = string(p.HTML)
			return err
		}
		pages[path] = ""
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	links := 0
	for name, html := range pages {
		if strings.Contains(html, "raw HTML omitted") && !strings.HasPrefix(html, "<!-- raw HTML omitted -->") {
			t.Errorf("%s has HTML, which is not shown", name)
		}
		for _, m := range regexp.MustCompile(`(?:href|src)="(?:/([^"#]*))?(?:#([^"]*))?"`).FindAllStringSubmatch(html, -1) {
			links++
			target, exists := pages[m[1]]
			if m[1] == "" {
				target, exists = html, m[2] != ""
			}
			if !exists || m[2] != "" && !strings.Contains(target, ` id="`+m[2]+`"`) {
				t.Errorf("%s: broken link %s", name, m[0])
			}
		}
	}
	if links < 100 {
		t.Errorf("found %d links; want at least 100", links)
	}
}
