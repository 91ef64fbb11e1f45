// Package docs holds the documentation, so that the web page can show it without a connection to the Internet.
package docs

import "embed"

// Files has the pages in Markdown, and their images. index.md links to all pages.
//
//go:embed *.md explanation howto images reference tutorial
var Files embed.FS
