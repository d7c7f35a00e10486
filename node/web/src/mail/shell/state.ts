// What the areas tell the shell, and the shell them.
import type { ReactNode } from "react";

import { signal } from "./signal";

/** Whether the node has answered lately. */
export const reachable = signal(navigator.onLine);
/** In the own inbox. */
export const unread = signal(0);
/** The bar with due reminders, which is loaded after the first screen. */
export const reminderBar = signal<ReactNode>(null);
/** Said once to who uses a screen reader. */
export const announcement = signal("");
/** The room in the head of the page that an area may fill by a portal. */
export const headRoom = signal<HTMLElement | null>(null);
/** The context menu that is open. */
export const popup = signal<ReactNode>(null);
/** The sign-on has ended, and is asked for over the pages. */
export const signedOff = signal(false);
