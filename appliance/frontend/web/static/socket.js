// What the screen, the serial console and the uploads share.

// openSocket opens a WebSocket to a path on this host.
export function openSocket(path) {
  const socket = new WebSocket(`wss://${location.host}${path}`);
  socket.binaryType = "arraybuffer";
  return socket;
}

const maxRetries = 5, retryMs = 2000, stableMs = 10000;

// stayConnected passes a socket to attach, and a new socket after each loss, as when the guest moves. If several
// attempts fail, it waits for the user.
export function stayConnected(attach) {
  const state = document.getElementById("link-state"), button = document.getElementById("reconnect");
  let failures = 0;
  const connect = () => {
    const socket = openSocket(location.pathname + "/socket"), began = performance.now();
    socket.addEventListener("close", (event) => {
      failures = performance.now() - began > stableMs ? 0 : failures + 1;
      const retry = failures < maxRetries;
      state.textContent = `Not connected${retry ? "; trying again" : ""}. ${event.reason}`;
      document.querySelector(".remote").classList.add("lost");
      button.hidden = retry;
      if (retry) setTimeout(connect, retryMs);
    });
    attach(socket, (text) => {
      state.textContent = text;
      document.querySelector(".remote").classList.remove("lost");
    });
  };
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
