package web

import (
	"bytes"
	"embed"
	"html/template"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"bumpless/appliance/api"
)

//go:embed templates
var templateFiles embed.FS

// page describes a page that a user can open.
type page struct {
	// Path is an http.ServeMux pattern without a method.
	Path string
	// Template is the name of a file in the folder templates, without ".tmpl". It defines "title" and "main".
	Template string
	// Section is the entry of the navigation to which the page belongs.
	Section string
	// Load returns the template's Data. It may be nil.
	Load func(*request) (any, error)
	// Live makes the server call Load and send the page again with each view, while the page is open.
	Live bool
	// Follow runs while a Live page is open. After each call of publish, Load finds the value in request.followed.
	// Follow must not change a value that it has published.
	Follow func(r *request, publish func(any))
	// Scripts and Styles name further files below the folder static.
	Scripts, Styles []string
	// InlineStyles relaxes the Content-Security-Policy for a library that writes style elements.
	InlineStyles bool
}

// section is an entry of the navigation. Minor sections are in the menu "More".
type section struct {
	Name, Path string
	Minor      bool
}

// sections lists the entries of the navigation.
var sections = []section{
	{"Site", "/", false},
	{"Alarms", "/alarms", false},
	{"Guests", "/guests", false},
	{"Moves", "/moves", false},
	{"Maintenance", "/maintenance", false},
	{"Operations", "/operations", true},
	{"Health", "/health", true},
	{"Streams", "/streams", true},
	{"Drills", "/drills", true},
	{"Records", "/records", true},
	{"Audit", "/audit", true},
	{"Backups", "/backups", true},
	{"Updates", "/updates", true},
	{"Help", "/docs/", true},
}

// usedSections holds the names of the sections that have a page.
var usedSections = map[string]bool{}

// addPage registers a page.
func addPage(p page) {
	usedSections[p.Section] = true
	addRoute("GET "+p.Path, func(w http.ResponseWriter, r *request) error {
		if wantsEvents(r.Request) {
			r.sendEvents(w, p)
			return nil
		}
		data, err := p.load(r)
		if err == nil {
			r.render(w, http.StatusOK, p, data)
		}
		return err
	})
}

func (p page) load(r *request) (any, error) {
	if p.Load == nil {
		return nil, nil
	}
	return p.Load(r)
}

// addFuncs adds functions for all templates. Call it during package initialisation.
func addFuncs(more template.FuncMap) { maps.Copy(funcs, more) }

// parsed holds the templates by name. They are parsed on first use, because every command of the program initialises
// this package.
var parsed sync.Map

func templateOf(name string) (*template.Template, error) {
	if t, found := parsed.Load(name); found {
		return t.(*template.Template), nil
	}
	t, err := template.New(name).Funcs(funcs).Option("missingkey=zero").
		ParseFS(templateFiles, "templates/layout.tmpl", "templates/parts*.tmpl", "templates/"+name+".tmpl")
	if err == nil {
		parsed.Store(name, t)
	}
	return t, err
}

// execute returns the output of one of the templates that a file defines.
func execute(file, name string, data any) (string, error) {
	t, err := templateOf(file)
	if err != nil {
		return "", err
	}
	var b bytes.Buffer
	err = t.ExecuteTemplate(&b, name, data)
	return b.String(), err
}

// frame is the value that a page's templates receive.
type frame struct {
	Data       any
	View       *api.View
	Fresh      bool
	User       api.Caller
	Page       page
	OtherPages []OtherPage
	// Result has the lines of the last action's result.
	Result []string
	// Events is the URL of the page's event stream.
	Events string
}

func (r *request) frame(p page, data any) frame {
	return frame{Data: data, View: r.View, Fresh: r.Fresh, User: r.User, Page: p, OtherPages: r.Settings.OtherPages}
}

// May reports whether the user's role has an effect. It only decides what a page offers; the daemon authorises.
func (f frame) May(effect api.Effect) bool { return f.User.May(effect) }

// Sections returns the major or the minor entries of the navigation.
func (f frame) Sections(minor bool) []section {
	return slices.DeleteFunc(slices.Clone(sections), func(s section) bool {
		return s.Minor != minor || !usedSections[s.Name] || s.Name == "Audit" && !f.May(api.EffectAudit)
	})
}

// InMinorSection reports whether the page belongs to the menu "More".
func (f frame) InMinorSection() bool {
	return slices.ContainsFunc(sections, func(s section) bool { return s.Minor && s.Name == f.Page.Section })
}

// Clock returns the time of the view.
func (f frame) Clock() string {
	if f.View.AtMs == 0 {
		return "the start"
	}
	return time.UnixMilli(f.View.Status.AtMs).UTC().Format("15:04:05 UTC")
}

// badge counts the alarms that no user has acknowledged.
type badge struct {
	New      int
	Priority api.Priority // of the most pressing of them
}

// Badge returns the count for the navigation and the title.
func (f frame) Badge() (b badge) {
	for _, a := range slices.Backward(f.View.Status.Alarms) {
		if a.Acknowledged == nil {
			b = badge{b.New + 1, a.Priority}
		}
	}
	return b
}

// render writes a whole page.
func (r *request) render(w http.ResponseWriter, status int, p page, data any) {
	f := r.frame(p, data)
	f.Result, f.Events = r.takeResult(w), headerEvents
	if p.Path != "" {
		f.Events = localPath(r.URL.RequestURI())
	}
	if p.InlineStyles {
		w.Header().Set("Content-Security-Policy", policy+" 'unsafe-inline'")
	}
	r.server.write(w, status, p.Template, "layout", f)
}

func (s *server) write(w http.ResponseWriter, status int, file, name string, data any) {
	text, err := execute(file, name, data)
	if err != nil {
		s.log.Error("cannot render a page", "template", file, "error", err)
		http.Error(w, "The page cannot be shown: "+err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = strings.NewReader(text).WriteTo(w) // an error means that the client has left
}
