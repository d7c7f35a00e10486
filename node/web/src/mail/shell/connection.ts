import { call, onSign } from "../jmap/client";
import { listen } from "../jmap/news";
import { reachable, signedOff } from "./state";

/** How often a node that does not answer is tried. */
const AGAIN = 3000;

const check = () => void call("Core/echo", {}).catch(() => undefined);

/** Keeps [reachable] and [signedOff] true to the facts. */
export function connect() {
  onSign("signed-off", () => signedOff.set(true));
  onSign("session", () => reachable.set(true));
  onSign("unreachable", () => reachable.set(false));
  addEventListener("offline", check);
  addEventListener("online", check);
  setInterval(() => reachable.get() || signedOff.get() || check(), AGAIN);
}

/** Listens for news whenever somebody is signed on. */
export function followNews() {
  let listening: AbortController | undefined;
  const follow = () => {
    listening?.abort();
    if (!signedOff.get()) listen((listening = new AbortController()).signal, check);
  };
  signedOff.subscribe(follow);
  follow();
}
