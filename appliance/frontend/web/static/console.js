// The serial console of a guest.
import {Terminal} from "./vendor/xterm/xterm.mjs";
import {releaseKeyboard, stayConnected} from "./socket.js";

const box = document.getElementById("console"), maxMessage = 16 << 10;
const terminal = new Terminal({
  cols: 80, rows: 25, scrollback: 5000, screenReaderMode: true,
  fontFamily: 'ui-monospace, "DejaVu Sans Mono", monospace',
  theme: {black: "#000"},
  linkHandler: {activate() {}}, // a guest must not send the user to another site
});
terminal.open(box);
releaseKeyboard(box);

let current, typed = false;
stayConnected((socket, showConnected) => {
  current = socket;
  typed = false;
  socket.addEventListener("open", () => terminal.reset()); // the host sends the recent output again
  socket.addEventListener("message", ({data}) => {
    if (typeof data === "string") showConnected(`Connected. The guest runs on ${data}.`);
    else terminal.write(new Uint8Array(data));
  });
});

// The terminal answers queries in the guest's output. Answers to old queries would reach the guest as stray input, so
// nothing is sent until the user types.
for (const kind of ["keydown", "paste", "input"]) box.addEventListener(kind, () => { typed = true; }, true);
terminal.onData((text) => {
  if (!typed || current.readyState !== WebSocket.OPEN) return;
  const bytes = new TextEncoder().encode(text);
  for (let at = 0; at < bytes.length; at += maxMessage) current.send(bytes.subarray(at, at + maxMessage));
});
