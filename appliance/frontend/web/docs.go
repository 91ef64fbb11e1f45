package web

import (
	"bytes"
	"cmp"
	"html/template"
	"io/fs"
	"net/http"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/docs"
	"bumpless/appliance/frontend/web/manual"
)

func init() {
	addFuncs(template.FuncMap{"remedyURL": remedyURL})
	addPage(page{Path: "/docs/{page...}", Template: "docs", Section: "Help", Load: func(r *request) (any, error) {
		name := cmp.Or(strings.TrimSuffix(r.PathValue("page"), ".md"), "index")
		if _, err := fs.Stat(docs.Files, name+".md"); err != nil {
			return nil, notFound("The documentation has no page %.80q.", name)
		}
		return manual.Render(docs.Files, name, "/docs/")
	}})
	addRaw("GET /docs/images/{name}", func(w http.ResponseWriter, r *request) error {
		image, err := fs.ReadFile(docs.Files, "images/"+r.PathValue("name"))
		if err != nil {
			return notFound("The documentation has no image %.80q.", r.PathValue("name"))
		}
		http.ServeContent(w, r.Request, r.PathValue("name"), time.Time{}, bytes.NewReader(image))
		return nil
	})
}

// remedyURL returns the path of an alarm's entry in the alarm reference.
func remedyURL(id api.AlarmID) string { return "/docs/reference/alarms#" + string(id.Entry()) }
