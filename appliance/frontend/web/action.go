package web

import (
	"cmp"
	"encoding/base64"
	"net/http"
	"net/url"
	"strings"

	"bumpless/appliance/api"
)

const (
	maxForm = 64 << 10
	// maxResult bounds the text of a result in bytes, so that it fits into a cookie.
	maxResult = 1500
	// confirmField is set by the form that confirms a dry run.
	confirmField = "confirmed"
)

// result is the outcome of an action.
type result struct {
	// Text states what happens, or what would happen after a dry run. Lines adds details.
	Text  string
	Lines []string
	// Next is the path of the page that shows the result. By default, it is the page that has sent the form.
	Next string
}

// accepted converts the response of an endpoint.
func accepted(a api.Accepted, err error) (result, error) {
	return result{Text: a.Text, Lines: a.Plan}, err
}

// addAction registers the handler of a form.
func addAction(path string, run func(*request) (result, error)) {
	addRoute("POST "+path, func(w http.ResponseWriter, r *request) error {
		if err := r.readForm(w); err != nil {
			return err
		}
		res, err := run(r)
		if err == nil {
			r.respond(w, res)
		}
		return err
	})
}

// confirmation is the data of the page that shows a dry run.
type confirmation struct {
	result
	Button, Path, Back string
	Fields             url.Values
}

// addConfirmed registers the handler of a form that needs a confirmation. The form first causes a dry run. Its result
// is shown with a button that sends the same fields again, and then run is called with dryRun false.
func addConfirmed(path, button string, run func(r *request, dryRun bool) (result, error)) {
	addRoute("POST "+path, func(w http.ResponseWriter, r *request) error {
		if err := r.readForm(w); err != nil {
			return err
		}
		back := r.PostForm.Get(confirmField)
		res, err := run(r, back == "")
		if err != nil {
			return err
		}
		if back != "" {
			res.Next = cmp.Or(res.Next, back)
			r.respond(w, res)
			return nil
		}
		c := confirmation{result: res, Button: button, Path: r.URL.RequestURI(), Back: r.referrer(), Fields: r.PostForm}
		c.Fields.Set(confirmField, c.Back)
		r.render(w, http.StatusOK, page{Template: "confirm"}, c)
		return nil
	})
}

func (r *request) readForm(w http.ResponseWriter) error {
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	if err := r.ParseForm(); err != nil {
		return badRequest("The form cannot be read: %v.", err)
	}
	return nil
}

// referrer returns the path of the page that has led to this request, or "/".
func (r *request) referrer() string {
	if back := r.PostForm.Get(confirmField); back != "" {
		return localPath(back)
	}
	u, err := url.Parse(r.Referer())
	if err != nil || u.Host != r.Host || u.Path == "/login" {
		return "/"
	}
	return localPath(u.RequestURI())
}

// respond redirects the browser to the page that shows res. So reloading that page does not repeat the action.
func (r *request) respond(w http.ResponseWriter, res result) {
	text := strings.TrimSpace(res.Text + "\n" + strings.Join(res.Lines, "\n"))
	if len(text) > maxResult {
		text = text[:maxResult] + "…"
	}
	setCookie(w, resultCookie, base64.RawURLEncoding.EncodeToString([]byte(text)))
	redirect(w, cmp.Or(res.Next, r.referrer()))
}

// takeResult returns the lines of the result that respond has left for this page, and deletes the result.
func (r *request) takeResult(w http.ResponseWriter) []string {
	cookie, err := r.Cookie(resultCookie)
	if err != nil {
		return nil
	}
	setCookie(w, resultCookie, "")
	text, err := base64.RawURLEncoding.DecodeString(cookie.Value)
	if err != nil || len(text) == 0 {
		return nil
	}
	return strings.Split(strings.ToValidUTF8(string(text), ""), "\n")
}
