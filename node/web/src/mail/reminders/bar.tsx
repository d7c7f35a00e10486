// Shows due reminders above every area of the webmail. The bar is part of the layout, so it never covers a draft or a toolbar.
import "./bar.css";

import { Menu } from "@mantine/core";
import { useForceUpdate, useInterval } from "@mantine/hooks";
import { useQuery } from "@tanstack/react-query";
import { type ReactElement, useEffect, useState } from "react";

import { locale, plural, t } from "../../shared/language";
import { PUSH_CACHE } from "../../shared/worker";
import { ownAccount } from "../jmap/client";
import { useNews } from "../jmap/news";
import { complain } from "../notices";
import { pushWorker, updatePush } from "../offline/push";
import { timeZone, usePreferences } from "../preferences";
import { queries } from "../queries";
import { history, linkTo } from "../shell/address";
import { focusContent } from "../shell/focus";
import { Icon } from "../shell/icon";
import { reminderBar, signedOff } from "../shell/state";
import { acknowledge, loadReminders, type Reminder } from "./alerts";
import { isAnnouncer, setState, states } from "./state";

const SNOOZE_MINUTES = [5, 10, 15, 30, 60, 240];
const dateOf = (time: string | number): string => new Date(time).toLocaleDateString("sv", { timeZone: timeZone() });
const hrefOf = ({ item }: Reminder): string => (item.taskListId ? `/tasks/${ownAccount()}-${item.taskListId}/${item.id}` : `/calendar/day/${dateOf(item.utcStart!)}`);

function detailsOf({ item }: Reminder): string {
  if (item.taskListId) return t("Task");
  const showsDate = item.showWithoutTime || dateOf(item.utcStart!) !== dateOf(Date.now());
  const start = new Date(item.utcStart!).toLocaleString(locale, { dateStyle: showsDate ? "medium" : undefined, timeStyle: item.showWithoutTime ? undefined : "short", timeZone: timeZone() });
  return [start, ...Object.values(item.locations ?? {}).map(({ name }) => name)].join(" · ");
}

function announce(reminder: Reminder): void {
  const options = { body: detailsOf(reminder), tag: reminder.key, icon: "/icon-192.png", requireInteraction: true, data: hrefOf(reminder) };
  const whenHidden = (close: () => void): void => {
    const unsubscribe = states.subscribe(() => { if (states.get()[reminder.key]?.hiddenUntil) { close(); unsubscribe(); } });
  };
  const showInWorker = async (): Promise<void> => {
    const worker = await navigator.serviceWorker?.getRegistration();
    whenHidden(() => void worker?.getNotifications({ tag: reminder.key }).then((all) => all.forEach((one) => one.close())));
    await worker?.showNotification(reminder.title, options);
  };
  if (pushWorker?.active) return void showInWorker();
  try {
    const notification = new Notification(reminder.title, options);
    notification.onclick = () => { focus(); history.push(hrefOf(reminder)); notification.close(); };
    whenHidden(() => notification.close());
  } catch {
    // Chrome on Android shows notifications only through a service worker.
    void showInWorker();
  }
}

/** A reminder that triggered before this tab was opened has already been shown by Web Push, if this browser is subscribed. */
async function announceUnlessPushed(reminder: Reminder): Promise<void> {
  const wasPushed = reminder.triggersAt < performance.timeOrigin && (await globalThis.caches?.has(PUSH_CACHE).catch(() => false));
  if (!wasPushed) announce(reminder);
}

/** Returns the due reminders, grouped by item. The clock is polled, because a single long timer is late after the computer has slept. */
function useDueReminders(): Reminder[][] {
  useInterval(useForceUpdate(), 10_000, { autoInvoke: true });
  const zone = timeZone();
  const { data = [] } = useQuery({ queryKey: ["reminders", zone], queryFn: () => loadReminders(zone), refetchInterval: 3_600_000, refetchIntervalInBackground: true, refetchOnWindowFocus: false });
  useNews(["CalendarEvent", "Task"], (accountId = ownAccount()) => accountId === ownAccount() && void queries.invalidateQueries({ queryKey: ["reminders"] }));
  const known = states.use();
  const time = Date.now();
  const due = data.filter(({ key, triggersAt, expiresAt }) => (known[key]?.hiddenUntil ?? triggersAt) <= time && time < Math.max(expiresAt, known[key]?.expiresAt ?? 0));
  return [...new Set(due.map(({ item }) => item))].map((item) => due.filter((reminder) => reminder.item === item));
}

function Row({ reminders }: { reminders: Reminder[] }): ReactElement {
  const [first] = reminders;
  const hide = (hiddenUntil: number): void => {
    setState(reminders, { hiddenUntil });
    focusContent();
  };
  const dismiss = (): void => {
    hide(Date.now() + 86_400_000);
    acknowledge(reminders).catch((error: unknown) => {
      setState(reminders, { isAnnounced: true });
      complain(error);
    });
  };
  return (
    <li>
      <Icon name="bell" size={18} />
      <span><a {...linkTo(hrefOf(first))}><bdi>{first.title}</bdi></a> <bdi>{detailsOf(first)}</bdi></span>
      <Menu position="bottom-end" withInitialFocusPlaceholder={false}>
        <Menu.Target><button type="button" className="shell-button">{t("Snooze|reminder")}</button></Menu.Target>
        <Menu.Dropdown>
          {SNOOZE_MINUTES.map((n) => (
            <Menu.Item key={n} onClick={() => hide(Date.now() + n * 60_000)}>{n < 60 ? plural(n, "{n} minute", "{n} minutes") : plural(n / 60, "{n} hour", "{n} hours")}</Menu.Item>
          ))}
        </Menu.Dropdown>
      </Menu>
      <button type="button" className="shell-button" onClick={dismiss}>{t("Dismiss|reminder")}</button>
    </li>
  );
}

function Bar(): ReactElement | null {
  const { reminderNotifications } = usePreferences();
  const due = useDueReminders();
  const [permission, setPermission] = useState(globalThis.Notification?.permission);
  const announces = isAnnouncer.use() && reminderNotifications;
  useEffect(() => {
    if (!announces || globalThis.Notification?.permission !== "granted") return;
    for (const reminders of due.filter((group) => group.some(({ key }) => !states.get()[key]?.isAnnounced))) {
      const latest = reminders[reminders.length - 1];
      const isSnoozed = !!states.get()[latest.key]?.hiddenUntil;
      setState(reminders, { isAnnounced: true });
      if (isSnoozed) announce(latest);
      else void announceUnlessPushed(latest);
    }
  });
  if (due.length === 0) return null;
  return (
    <section className="reminders" aria-label={t("Due reminders")}>
      <ul>{due.map((reminders) => <Row key={reminders[0].item.id} reminders={reminders} />)}</ul>
      {permission === "default" && reminderNotifications && (
        <button type="button" onClick={() => void Notification.requestPermission().then(setPermission).then(updatePush)}>{t("Also show reminders as desktop notifications")}</button>
      )}
    </section>
  );
}

const WhileSignedIn = (): ReactElement | null => (signedOff.use() ? null : <Bar />);

export const showReminders = (): void => reminderBar.set(<WhileSignedIn />);
