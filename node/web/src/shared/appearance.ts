import { createTheme, type CSSVariablesResolver, type MantineColorsTuple } from "@mantine/core";
import { setNonce } from "get-nonce";

import { type Appearance, start } from "./start";

const BLUE: MantineColorsTuple = ["#edf4fa", "#dbe7f2", "#b3cde4", "#89b2d7", "#669bcb", "#508dc4", "#4486c2", "#3573ab", "#2c669a", "#1d5888"];
/** How much white, or below 0 black, each shade has. The ninth is the colour itself. */
const MIX = [0.93, 0.85, 0.72, 0.6, 0.5, 0.35, 0.2, 0.1, 0, -0.15];

/** Styles that are made at run time carry the nonce of this answer's Content-Security-Policy. */
export const nonce = document.querySelector<HTMLMetaElement>('meta[name="csp-nonce"]')?.content ?? "";
setNonce(nonce);

export const appearance = (): Appearance => start.appearance;
export const productName = () => appearance().name || "Posthouse";

function shades(colour: string): MantineColorsTuple {
  const parts = [1, 3, 5].map((at) => parseInt(colour.slice(at, at + 2), 16));
  const mixed = (part: number, by: number) => Math.round(by < 0 ? part * (1 + by) : part + (255 - part) * by);
  return MIX.map((by) => `#${parts.map((part) => mixed(part, by).toString(16).padStart(2, "0")).join("")}`) as unknown as MantineColorsTuple;
}

export function themeOf(colour = appearance().colour) {
  return createTheme({
    primaryColor: "posthouse",
    colors: { posthouse: colour && /^#[0-9a-f]{6}$/i.test(colour) ? shades(colour) : BLUE },
    // white text stands on it in both schemes
    primaryShade: 8,
    defaultRadius: "md",
    cursorType: "pointer",
    respectReducedMotion: true,
  });
}

/** The library's greys and reds for text are too pale (WCAG 1.4.3). */
export const contrast: CSSVariablesResolver = () => ({
  variables: {},
  light: {
    "--mantine-color-dimmed": "#5c636a",
    "--mantine-color-placeholder": "#666d74",
    "--mantine-color-error": "#c92a2a",
    "--mantine-color-red-text": "#c92a2a",
    "--mantine-color-green-light-color": "#1e6b2e",
    "--mantine-color-yellow-light-color": "#7a4f00",
    "--mantine-color-red-filled": "#c92a2a",
  },
  dark: {
    "--mantine-color-dimmed": "#b0b0b0",
    "--mantine-color-placeholder": "#a3a3a3",
    "--mantine-color-error": "#ff8787",
    "--mantine-color-anchor": "var(--mantine-color-posthouse-3)",
    "--mantine-color-red-filled": "#c92a2a",
  },
});
