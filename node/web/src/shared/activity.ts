import { useEffect, useEffectEvent } from "react";

import { api, Problem } from "./api/client";

const SIGNS = ["keydown", "pointerdown", "wheel"];

/**
 * For a session with an idle time: tells the node of keys and clicks, which alone keep it alive, and calls `onOver` when it has ended.
 * The node decides that, since the user may be at work in another tab.
 */
export function useActivity(idleSeconds: number | null | undefined, onOver: () => void) {
  const failed = useEffectEvent((error: unknown) => {
    if (error instanceof Problem && error.status === 401) onOver();
  });
  useEffect(() => {
    if (!idleSeconds) return;
    const idle = idleSeconds * 1000;
    let [told, later] = [0, 0];
    const tell = () => {
      [told, later] = [Date.now(), 0];
      api("post", "/session/activity").catch(failed);
    };
    // at most twenty times within the idle time; the last sign is told late rather than never
    const sign = () => {
      later ||= window.setTimeout(tell, Math.max(0, told + idle / 20 - Date.now()));
    };
    const look = window.setInterval(() => {
      if (Date.now() - told >= idle) api("get", "/session").catch(failed);
    }, Math.min(idle / 10, 60_000));
    for (const name of SIGNS) window.addEventListener(name, sign, { capture: true, passive: true });
    return () => {
      window.clearTimeout(later);
      window.clearInterval(look);
      for (const name of SIGNS) window.removeEventListener(name, sign, { capture: true });
    };
  }, [idleSeconds]);
}
