// Submits a form whose files stay in the browser. The host asks for the parts that it needs; see upload.go.
import {openSocket} from "./socket.js";

const element = (id) => document.getElementById(id);
const form = element("upload"), end = element("upload-end"), link = element("upload-link");
const progress = element("upload-progress"), forReal = element("for-real");
let busy = false;

// The button for the real run works only after a dry run of the same form.
form?.addEventListener("input", () => { forReal.disabled = true; });
addEventListener("beforeunload", (event) => { if (busy) event.preventDefault(); });

form?.addEventListener("submit", (event) => {
  event.preventDefault();
  const fields = new URLSearchParams(), files = [];
  for (const [field, value] of new FormData(form, event.submitter)) {
    if (typeof value === "string") fields.append(field, value);
    else if (value.name) files.push({field, name: value.name, size: value.size, content: value});
  }
  busy = form.inert = forReal.disabled = progress.hidden = link.hidden = true;
  element("upload-lines").replaceChildren();
  end.className = "";
  end.textContent = "Working…";
  element("upload-result").hidden = false;
  element("upload-result").focus();

  const finish = (result) => {
    busy = form.inert = false;
    progress.hidden = true;
    end.className = result.failed ? "consent" : "done";
    end.textContent = result.text;
    forReal.disabled = Boolean(result.failed || result.link) || !fields.has("dry-run");
    if (result.link) Object.assign(link, {href: result.link, textContent: result.link_text, hidden: false});
  };
  const socket = openSocket(form.dataset.socket);
  let ended = false;
  socket.onopen = () => socket.send(JSON.stringify({
    fields: fields.toString(), files: files.map(({field, name, size}) => ({field, name, size})),
  }));
  socket.onclose = ({reason}) => ended || finish({
    failed: true, text: reason || "The connection to the host was lost. Reload the page, and run it again to continue.",
  });
  socket.onmessage = async ({data}) => {
    const m = JSON.parse(data);
    if (m.read) {
      const part = files[m.read.file].content.slice(m.read.offset, m.read.offset + m.read.length);
      socket.send(await part.arrayBuffer().catch(() => new ArrayBuffer(0))); // the host reports a short part
    } else if (m.line) {
      element("upload-lines").append(Object.assign(document.createElement("li"), {textContent: m.line}));
    } else if (m.progress) {
      progress.hidden = false;
      progress.querySelector("span").textContent = m.progress.text;
      progress.querySelector("progress").value = (m.progress.bytes || 0) / m.progress.total;
    } else if (m.end) {
      ended = true;
      finish(m.end);
    }
  };
});
