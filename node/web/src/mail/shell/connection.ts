import { api } from "../../shared/api/client";
import { start } from "../../shared/start";
import { closeOfflineMail } from "../../shared/worker";
import { call, onSign } from "../jmap/client";
import { listen } from "../jmap/news";
import { letGo } from "./sign-off";
import { reachable, signedOff } from "./state";

/** How often a node that does not answer is tried. */
const AGAIN = 3000;

const check = () => void call("Core/echo", {}).catch(() => undefined);

/** All tabs have one cookie. If that is somebody else's now, this page makes way for theirs. */
async function checkWho() {
  const who = await api("get", "/session").catch(() => undefined);
  if (!who || who.id === start.session?.id) return;
  letGo();
  location.assign("/");
}

const arrivals = new BroadcastChannel("posthouse-sign-on");

/** Keeps [reachable] and [signedOff] true to the facts. */
export function connect() {
  onSign("signed-off", () => {
    signedOff.set(true);
    void closeOfflineMail();
  });
  onSign("not-own", () => void checkWho());
  arrivals.onmessage = ({ data }) => data !== start.session?.id && checkWho();
  arrivals.postMessage(start.session?.id);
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
