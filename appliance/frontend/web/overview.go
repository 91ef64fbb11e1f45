package web

func init() {
	addPage(page{Path: "/{$}", Template: "overview", Section: "Site", Live: true})
}
