package web

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"
)

//go:embed static
var staticFiles embed.FS

// publicFiles lists the files that the login page needs.
var publicFiles = []string{"page.css", "icon.svg"}

func init() {
	addRoute("GET /static/", func(w http.ResponseWriter, r *request) error {
		serveStatic(w, r.Request)
		return nil
	})
}

type staticFile struct {
	content []byte
	tag     string
}

// loaded holds the static files by name, so that slow clients share one copy.
var loaded sync.Map

func serveStatic(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimPrefix(r.URL.Path, "/")
	entry, found := loaded.Load(name)
	if !found {
		content, err := staticFiles.ReadFile(name)
		if err != nil {
			http.NotFound(w, r)
			return
		}
		entry, _ = loaded.LoadOrStore(name, staticFile{content, fmt.Sprintf(`"%.12x"`, sha256.Sum256(content))})
	}
	file := entry.(staticFile)
	// The browser asks each time whether its copy is current, because an update changes the files.
	w.Header().Set("Cache-Control", "private, no-cache")
	w.Header().Set("ETag", file.tag)
	r.Header.Del("Range") // no browser needs it for these files, and a stranger could request thousands of ranges
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(file.content))
}
