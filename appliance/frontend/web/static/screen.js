// The screen of a guest, by VNC.
import RFB from "./vendor/novnc/core/rfb.js";
import {releaseKeyboard, stayConnected} from "./socket.js";

const box = document.getElementById("screen"), text = document.getElementById("text");
let viewer;

stayConnected((socket, showConnected) => {
  viewer = new RFB(box, socket);
  viewer.scaleViewport = true;
  viewer.background = "#000";
  viewer.addEventListener("connect", () => showConnected("Connected."));
});
releaseKeyboard(box);
box.addEventListener("focus", () => viewer.focus());

// A phone shows no keyboard for a canvas.
document.getElementById("type").addEventListener("submit", (event) => {
  const enter = 0xff0d, unicode = 0x01000000; // X11 keysyms
  event.preventDefault();
  for (const character of text.value) {
    const code = character.codePointAt(0);
    viewer.sendKey(code < 0x100 ? code : unicode + code);
  }
  viewer.sendKey(enter, "Enter");
  text.value = "";
});
document.getElementById("ctrl-alt-del").addEventListener("click", () => {
  if (confirm("Ctrl+Alt+Del restarts some guests at once, even if no partner is able to trip. Send it?")) {
    viewer.sendCtrlAltDel();
  }
});
