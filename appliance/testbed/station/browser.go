package station

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
)

// browserTimeout bounds each step of a Browser.
const browserTimeout = time.Minute

// Browser is a headless Chromium with one tab. It accepts any certificate, and resolves no names.
//
// Chromium aborts its requests when an address of its network namespace changes. That includes the IPv6 address of a
// test bed's port, when a host is switched on or a cable is plugged in.
type Browser struct {
	ctx   context.Context
	close func()
}

// collectProblems runs at the start of each document.
const collectProblems = `{
	const note = text =>
		sessionStorage.problems = (sessionStorage.problems || "") + location.pathname + ": " + text + "\n"
	addEventListener("securitypolicyviolation",
		e => note("CSP " + e.effectiveDirective + " " + e.blockedURI + " " + e.sourceFile))
	addEventListener("error", e => note(e.message || "cannot load " + (e.target.src || e.target.href)), true)
	addEventListener("unhandledrejection", e => note(e.reason))
}`

// OpenBrowser starts Chromium with a desktop's screen. The caller must call Close.
func OpenBrowser(ctx context.Context) (*Browser, error) {
	ctx, stop := chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath("chromium"), chromedp.WSURLReadTimeout(browserTimeout), chromedp.IgnoreCertErrors,
		chromedp.NoSandbox, // the test bed runs as root of its namespaces
		chromedp.DisableGPU, chromedp.Flag("hide-scrollbars", true), chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("disable-component-update", true), chromedp.Flag("disable-quic", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE 10.*"))...)
	ctx, closeTab := chromedp.NewContext(ctx)
	b := &Browser{ctx, func() { closeTab(); stop() }}
	_, err := chromedp.Call(ctx, page.AddScriptToEvaluateOnNewDocument,
		page.AddScriptToEvaluateOnNewDocumentParams{Source: collectProblems})
	if err == nil {
		err = b.SetScreen(1280, false)
	}
	if err != nil {
		b.Close()
		return nil, fmt.Errorf("start chromium: %w", err)
	}
	return b, nil
}

// Close ends Chromium.
func (b *Browser) Close() { b.close() }

func run[T any](b *Browser, action chromedp.Action[T]) (T, error) {
	ctx, cancel := context.WithTimeout(b.ctx, browserTimeout)
	defer cancel()
	return chromedp.Run(ctx, action)
}

func (b *Browser) do(steps ...chromedp.Action[chromedp.Void]) error {
	_, err := run(b, chromedp.Steps(steps...))
	return err
}

// SetScreen sets the width of the screen in CSS pixels, and its colour scheme.
func (b *Browser) SetScreen(width int, dark bool) error {
	scheme := &emulation.MediaFeature{Name: "prefers-color-scheme", Value: "light"}
	if dark {
		scheme.Value = "dark"
	}
	_, err := chromedp.Call(b.ctx, emulation.SetEmulatedMedia,
		emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{scheme}})
	return errors.Join(err, b.do(chromedp.EmulateViewport(int64(width), 640)))
}

// Open loads a page.
func (b *Browser) Open(url string) error { return b.do(chromedp.Navigate(url)) }

// Evaluate returns the result of a script, which must be a string or a promise of a string.
func (b *Browser) Evaluate(script string) (string, error) {
	return run(b, chromedp.Evaluate[string](script, chromedp.EvalAwaitPromise))
}

// AwaitTrue waits until a JavaScript expression is true.
func (b *Browser) AwaitTrue(expression string) error {
	var err error
	for end := time.Now().Add(browserTimeout); time.Now().Before(end) && b.ctx.Err() == nil; {
		var result string // the evaluation fails while the browser changes the page
		if result, err = b.Evaluate("String(Boolean(" + expression + "))"); result == "true" {
			return nil
		}
		time.Sleep(50 * time.Millisecond)
	}
	text, textErr := b.Evaluate(`location.href + "\n" + document.body.innerText`)
	return errors.Join(fmt.Errorf("waited in vain for %s at %s", expression, text), err, textErr)
}

// Await waits until the page visibly contains text.
func (b *Browser) Await(text string) error {
	return b.AwaitTrue(fmt.Sprintf(`document.body.innerText.replace(/\s+/g, " ").includes(%q)`, text))
}

// AwaitLive waits until the page receives current data.
func (b *Browser) AwaitLive() error { return b.AwaitTrue(`document.body.classList.contains("live")`) }

// Type moves the focus to the first element that matches a CSS selector, and presses keys.
func (b *Browser) Type(selector, keys string) error {
	if _, err := b.Evaluate(fmt.Sprintf(`document.querySelector(%q).focus(), ""`, selector)); err != nil {
		return err
	}
	return b.do(chromedp.KeyEvent(keys))
}

// ChooseFiles puts files into the file input that matches a CSS selector.
func (b *Browser) ChooseFiles(selector string, paths ...string) error {
	return b.do(chromedp.SetUploadFiles(chromedp.CSS(selector), paths))
}

// Press waits for a button or link that can take the focus and whose text starts with label, inside an element
// that matches the CSS selector scope. It clicks that element, and waits for the next page.
func (b *Browser) Press(scope, label string) error {
	err := b.AwaitTrue(fmt.Sprintf(`[...document.querySelectorAll(%q)].some(e =>
		e.textContent.trim().startsWith(%q) && (e.focus(), document.activeElement === e) &&
		(window.pressed = true, e.click(), true))`,
		scope+" :is(a, button)", label))
	if err != nil {
		return err
	}
	return b.AwaitTrue(`!window.pressed && document.readyState === "complete"`)
}

// LogIn logs in with a password, using only the keyboard. address has the form https://HOST:PORT.
func (b *Browser) LogIn(address, name, password string) error {
	if err := b.Open(address); err != nil {
		return err
	}
	if err := b.Type("[name=name]", name+"\t"+password+"\r"); err != nil {
		return err
	}
	return b.AwaitLive()
}

// LogInWithLink logs in with a link from `bumpless site web`.
func (b *Browser) LogInWithLink(link string) error {
	if err := b.Open(link); err != nil {
		return err
	}
	if err := b.Press("main", "Log in"); err != nil {
		return err
	}
	return b.AwaitLive()
}

// Screenshot writes a PNG file of the whole page.
func (b *Browser) Screenshot(path string) error {
	png, err := run(b, chromedp.FullScreenshot(100))
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, png, 0o644)
}

// Problems returns the script errors and the violations of the Content-Security-Policy on all pages of the current
// server so far, one on each line.
func (b *Browser) Problems() (string, error) { return b.Evaluate(`sessionStorage.problems || ""`) }
