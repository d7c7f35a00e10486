import { api, Problem } from "../../shared/api/client";
import { t } from "../../shared/language";
import { stayOff } from "../../shared/ticket";
import { removeWorker } from "../../shared/worker";
import { notify } from "../notices";

const tabs = new BroadcastChannel("posthouse-sign-off");
const after = (milliseconds: number) => new Promise((resolve) => setTimeout(resolve, milliseconds));
/** How long the browser or the node is waited for. */
const patiently = (work: Promise<unknown>) => Promise.race([work, after(3000)]);

function leave() {
  stayOff();
  location.assign("/");
}

/** What is to be finished while the sign-on still holds, and whether the node lacks some of it. */
export const beforeSignOff = new Set<{ finish: () => Promise<unknown>; isLeft: () => boolean }>();
const finish = () => Promise.allSettled([...beforeSignOff].map((one) => one.finish()));
const isLeft = () => [...beforeSignOff].some((one) => one.isLeft());
let isLeftElsewhere = false;
/** Tells whoever stores things in the browser to stop. */
export const forgetting = new AbortController();

/** This tab stores nothing more, and does not ask before it is left. */
export function letGo() {
  forgetting.abort();
  sessionStorage.clear();
}

tabs.onmessage = ({ data }: MessageEvent<"finish" | "left" | "forget">) => {
  if (data === "left") isLeftElsewhere = true;
  else if (data === "forget") {
    letGo();
    leave();
  } else if (isLeft()) {
    tabs.postMessage("left");
    void finish();
  }
};

/** Saves what can be saved. Says what signing off would destroy all the same, in this tab or another one. */
export async function loss(): Promise<string | undefined> {
  isLeftElsewhere = false;
  tabs.postMessage("finish");
  await patiently(Promise.all([finish(), after(250)]));
  return isLeft() || isLeftElsewhere ? t("Some drafts, notes or changes have not been saved. They will be lost if you sign out now.") : undefined;
}

export const removeDatabase = (name: string) => new Promise((resolve) => {
  const request = indexedDB.deleteDatabase(name);
  // one that is still open goes when its page does
  request.onsuccess = request.onerror = request.onblocked = resolve;
});

/** Tells the next page to repeat the removal, because a slow browser is left before it ends. */
const FORGETTING = "posthouse-forgetting";

const removeDatabases = async (): Promise<unknown> => Promise.all((await indexedDB.databases()).map(({ name }) => removeDatabase(name!)));

/** Removes what was still being removed when the user signed out. */
export async function finishForgetting(): Promise<void> {
  if (!sessionStorage.getItem(FORGETTING)) return;
  await patiently(Promise.allSettled([removeDatabases(), removeWorker()]));
  sessionStorage.removeItem(FORGETTING);
}

/** Removes everything that the pages have stored in this browser, and leaves them in all tabs. */
export async function forget() {
  forgetting.abort();
  tabs.postMessage("forget");
  const removals = [
    async () => [localStorage, sessionStorage].forEach((storage) => storage.clear()),
    removeDatabases,
    removeWorker,
  ];
  await patiently(Promise.allSettled(removals.map((remove) => remove())));
  sessionStorage.setItem(FORGETTING, "1");
  leave();
}

export async function signOff() {
  const text = await loss();
  if (!text) return end();
  notify({ text: `${t("You are still signed in.")} ${text}`, isError: true, seconds: 60, action: { label: t("Sign out anyway"), run: end } });
}

async function end() {
  try {
    await api("delete", "/session");
  } catch (error) {
    if (!(error instanceof Problem && error.status === 401)) {
      const text = t("The server is not responding, so you are still signed in. You can remove the data stored in this browser, including unsent drafts.");
      return void notify({ text, isError: true, seconds: 30, action: { label: t("Remove local data"), run: forget } });
    }
  }
  await forget();
}
