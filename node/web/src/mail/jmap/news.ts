// News of the node (RFC 8620 §7.3). One tab listens for all: a browser has few connections for one host.
import { useEffect, useRef } from "react";

/** States by account and type; `null`: anything may have changed. */
type News = Record<string, Record<string, string>> | null;

const PING = 30;
const listeners = new Set<(news: News) => void>();
const channel = new BroadcastChannel("posthouse-news");
const hear = (news: News) => listeners.forEach((listener) => listener(news));
channel.onmessage = (event: MessageEvent<News>) => hear(event.data);

function tell(news: News) {
  hear(news);
  channel.postMessage(news);
}

/** Listens until the signal says otherwise; calls `check` when the node refuses, which may be the end of the sign-on. */
export function listen(signal: AbortSignal, check: () => void) {
  const run = () => new Promise<void>((done) => {
    let source: EventSource | undefined;
    let heard = 0;
    const open = () => {
      source?.close();
      heard = Date.now();
      const opened = (source = new EventSource(`/jmap/events?types=*&closeafter=no&ping=${PING}`));
      opened.onopen = () => tell(null);
      opened.onerror = () => opened.readyState === EventSource.CLOSED && check();
      opened.addEventListener("ping", () => (heard = Date.now()));
      opened.addEventListener("state", (event) => {
        heard = Date.now();
        tell((JSON.parse(event.data as string) as { changed: News }).changed);
      });
    };
    // after sleep a dead connection looks alive for minutes
    const look = () => (source?.readyState === EventSource.CLOSED || Date.now() - heard > PING * 1500) && open();
    const timer = setInterval(look, 10_000);
    document.addEventListener("visibilitychange", look, { signal });
    addEventListener("online", open, { signal });
    signal.addEventListener("abort", () => {
      clearInterval(timer);
      source?.close();
      done();
    });
    open();
  });
  if ("locks" in navigator) navigator.locks.request("posthouse-news", { signal }, run).catch(() => undefined);
  else void run();
}

/** Calls `listener` when one of these types has changed: with the account and its new states, or with nothing if that is not known. */
export function onNews(types: string[], listener: (accountId?: string, states?: Record<string, string>) => void): () => void {
  const heard = (news: News) => {
    if (!news) return listener();
    for (const [accountId, states] of Object.entries(news)) {
      if (types.some((type) => type in states)) listener(accountId, states);
    }
  };
  listeners.add(heard);
  return () => void listeners.delete(heard);
}

/** [onNews] as long as a component is shown. */
export function useNews(types: string[], listener: Parameters<typeof onNews>[1]) {
  const latest = useRef(listener);
  latest.current = listener;
  const key = types.join();
  useEffect(() => onNews(key.split(","), (...news) => latest.current(...news)), [key]);
}
