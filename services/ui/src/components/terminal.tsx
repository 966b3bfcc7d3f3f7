import { FitAddon } from "@xterm/addon-fit";
import { Terminal as Xterm } from "@xterm/xterm";
import { useEffect, useRef } from "react";
import { withQuery } from "../api/http.ts";
import { openSocket } from "../api/session.ts";
import { PODS, pathOf } from "../model/kinds.ts";

/** The first byte of each message in the protocol `v5.channel.k8s.io`. */
const STDIN = 0;
const STDOUT = 1;
const ERROR = 3;
const RESIZE = 4;
const SHELL = ["sh", "-c", "export TERM=xterm-256color; command -v bash >/dev/null && exec bash; exec sh"];

interface TerminalProps {
  readonly namespace: string;
  readonly pod: string;
  readonly container: string;
  /** Called with a sentence on how the session has ended. */
  readonly onEnd: (message: string) => void;
  /** Called for F6, since the shell receives Tab. */
  readonly onLeave: () => void;
}

export function Terminal({ namespace, pod, container, onEnd, onLeave }: TerminalProps) {
  const parent = useRef<HTMLDivElement>(null);
  useEffect(() => {
    const theme = { background: "#0b1524", foreground: "#dfe7f2" };
    const terminal = new Xterm({
      theme,
      fontFamily: '"JetBrains Mono", monospace',
      fontSize: 13,
      screenReaderMode: true,
      minimumContrastRatio: 4.5,
    });
    const fit = new FitAddon();
    terminal.loadAddon(fit);
    terminal.open(parent.current!);
    terminal.attachCustomKeyEventHandler((event) => {
      if (event.key !== "F6") return true;
      event.preventDefault();
      onLeave();
      return false;
    });
    const query = { container, command: SHELL, stdin: true, stdout: true, tty: true };
    const socket = openSocket(withQuery(`${pathOf(PODS, namespace, pod)}/exec`, query), "v5.channel.k8s.io");
    socket.binaryType = "arraybuffer";
    const send = (channel: number, text: string): void => {
      if (socket.readyState === WebSocket.OPEN)
        socket.send(new TextEncoder().encode(String.fromCharCode(channel) + text));
    };
    const sendSize = (): void => send(RESIZE, JSON.stringify({ Width: terminal.cols, Height: terminal.rows }));
    let ending = "The connection to the container was refused or lost.";
    socket.onopen = sendSize;
    socket.onclose = () => onEnd(ending);
    socket.onmessage = ({ data }: MessageEvent<ArrayBuffer>) => {
      const channel = new Uint8Array(data)[0];
      const payload = new Uint8Array(data, 1);
      if (channel === STDOUT) terminal.write(payload);
      if (channel !== ERROR || payload.length === 0) return;
      const { message } = JSON.parse(new TextDecoder().decode(payload)) as { message?: string };
      ending = message ? `The shell has ended: ${message}` : "The shell has ended.";
    };
    terminal.onData((text) => send(STDIN, text));
    terminal.onResize(sendSize);
    const observer = new ResizeObserver(() => fit.fit());
    observer.observe(parent.current!);
    terminal.focus();
    return () => {
      observer.disconnect();
      socket.onclose = socket.onmessage = null;
      socket.close();
      terminal.dispose();
    };
  }, [namespace, pod, container]);
  return (
    <div className="terminal-frame">
      <div ref={parent} />
    </div>
  );
}
