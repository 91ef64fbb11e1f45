// Keeps the page up to date with the server's events, and marks it as stale when they stop.
import {Idiomorph} from "./vendor/idiomorph/idiomorph.esm.js"

const staleAfterMs = 5000, reconnectAfterMs = 10000, retryMs = 2000, clickMs = 500
const body = document.body
let source, main, title = document.title, lastEvent = performance.now(), lastAttempt = 0

// What the user has typed, ticked or opened must survive an update.
const userState = ["value", "checked", "selected"]
const options = {
  morphStyle: "innerHTML",
  callbacks: {
    beforeNodeMorphed: node => !node.hasAttribute?.("data-keep"),
    beforeAttributeUpdated: (name, node) =>
      !(name === "open" || userState.includes(name) && node.matches("input:not([type=hidden]), textarea, option")),
  },
}

function setFresh(fresh) {
  body.classList.toggle("stale", !fresh)
  body.classList.toggle("live", fresh)
  document.title = fresh ? title : "No data · " + title
}

function connect() {
  source?.close()
  lastAttempt = performance.now()
  source = new EventSource(body.dataset.events)
  source.onmessage = message => {
    const event = JSON.parse(message.data)
    main = event.main || main
    if (!body.hasAttribute("data-keep")) {
      Idiomorph.morph(document.getElementById("top"), event.top, options)
      if (main) Idiomorph.morph(document.getElementById("content"), main, options)
      main = ""
    }
    title = event.title || title
    lastEvent = performance.now()
    setFresh(event.fresh)
  }
  source.onerror = () => {
    source.close()
    leaveIfLoggedOut()
  }
}

// EventSource does not report the status of a response.
async function leaveIfLoggedOut() {
  const abort = new AbortController()
  const timer = setTimeout(() => abort.abort(), retryMs)
  try {
    const response = await fetch("/events", {headers: {Accept: "text/event-stream"}, signal: abort.signal})
    const next = body.dataset.events === "/events" ? "/" : body.dataset.events
    if (response.status === 401) location.replace("/login?next=" + encodeURIComponent(next))
  } catch {
    // The host is unreachable, which check shows.
  }
  clearTimeout(timer)
  abort.abort()
}

function check() {
  const now = performance.now()
  if (now - lastEvent > staleAfterMs) setFresh(false)
  const silent = now - Math.max(lastEvent, lastAttempt) > reconnectAfterMs
  if (silent || source.readyState === EventSource.CLOSED && now - lastAttempt > retryMs) connect()
}

connect()
setInterval(check, 500)
document.addEventListener("visibilitychange", check)

// The page stays as it is during a click, so that no other button moves under the pointer.
document.addEventListener("pointerdown", () => {
  body.toggleAttribute("data-keep", true)
  setTimeout(() => body.toggleAttribute("data-keep", false), clickMs)
})

// A menu closes on Escape, and on a click elsewhere.
const closeMenus = except => document.querySelectorAll(".menu[open]").forEach(menu => menu.open = menu.contains(except))
document.addEventListener("click", event => closeMenus(event.target))
document.addEventListener("keydown", event => event.key === "Escape" && closeMenus(null))
