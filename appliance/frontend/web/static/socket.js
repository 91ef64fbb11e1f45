// What the screen, the serial console and the uploads share.

// openSocket opens a WebSocket to a path on this host.
export function openSocket(path) {
  const socket = new WebSocket(`wss://${location.host}${path}`);
  socket.binaryType = "arraybuffer";
  return socket;
}

const maxRetries = 5, retryMs = 2000, stableMs = 10000, maxUnusedMs = 10 * 60 * 1000;

// stayConnected passes a socket to attach, and a new socket after each loss, as when the guest moves. It waits for the
// user if several attempts fail. It also disconnects an unused page, whose traffic would keep the login from timing out.
export function stayConnected(attach) {
  const state = document.getElementById("link-state"), button = document.getElementById("reconnect");
  const box = document.querySelector(".remote");
  let socket, failures = 0, usedAt = performance.now();
  const unused = () => performance.now() - usedAt > maxUnusedMs;
  const connect = () => {
    const began = performance.now();
    socket = openSocket(location.pathname + "/socket");
    socket.addEventListener("close", (event) => {
      failures = performance.now() - began > stableMs ? 0 : failures + 1;
      const retry = failures < maxRetries && !unused();
      const reason = unused() ? "The page was not used for 10 minutes." : event.reason;
      state.textContent = `Not connected${retry ? "; trying again" : ""}. ${reason}`;
      box.classList.add("lost");
      button.hidden = retry;
      if (retry) setTimeout(connect, retryMs);
    });
    attach(socket, (text) => {
      state.textContent = text;
      box.classList.remove("lost");
    });
  };
  for (const kind of ["keydown", "pointerdown", "pointermove", "click"]) {
    addEventListener(kind, () => { usedAt = performance.now(); }, true);
  }
  setInterval(() => unused() && socket.close(), retryMs);
  button.addEventListener("click", () => {
    failures = 0;
    button.hidden = true;
    connect();
  });
  connect();
}

// releaseKeyboard moves the focus out of box at Ctrl+], because Tab goes to the guest.
export function releaseKeyboard(box) {
  box.addEventListener("keydown", (event) => {
    if (event.ctrlKey && (event.key === "]" || event.code === "BracketRight")) {
      event.preventDefault();
      event.stopPropagation();
      document.querySelector("h1 a").focus();
    }
  }, true);
}
