const RING = "M12 3.5a8.5 8.5 0 1 0 0 17a8.5 8.5 0 0 0 0-17z";

/** Paths on a 24 × 24 grid, in the style of webmail's icons. They are kept here so that webmail does not download them. */
const PATHS = {
  dashboard: "M4 4h7v9H4zM14 4h6v5h-6zM14 12h6v8h-6zM4 16h7v4H4z",
  accounts: "M9 5a3.5 3.5 0 1 0 .01 0M3 20c0-6 12-6 12 0M16 5.5c3 1 3 5 0 6M18 15.5c2 1 3 2 3 4.5",
  user: "M12 4.5a3.5 3.5 0 1 0 0 7a3.5 3.5 0 0 0 0-7zM5 20c0-7 14-7 14 0",
  mail: "M3.5 6h17v12.5h-17zM3.5 7l8.5 6.5L20.5 7",
  archive: "M3.5 5h17v4h-17zM5 9v10.5h14V9M10 13h4",
  browser: "M3.5 5h17v14h-17zM3.5 9.5h17M9 9.5V19",
  lock: "M5 11h14v9H5zM8 11V8a4 4 0 0 1 8 0v3",
  server: "M4 4.5h16v6H4zM4 13.5h16v6H4zM7.5 7.5h.1M7.5 16.5h.1",
  settings: "M4 7h9M17 7h3M15 4.5v5M4 17h3M11 17h9M9 14.5v5",
  chevron: "M10 7.5l4.5 4.5l-4.5 4.5",
  more: "M5 11a1 1 0 1 0 .01 0M12 11a1 1 0 1 0 .01 0M19 11a1 1 0 1 0 .01 0",
  external: "M10 5H5v14h14v-5M14 4.5h5.5V10M19.5 4.5L11 13",
  search: "M10.5 4.5a6 6 0 1 0 0 12a6 6 0 0 0 0-12zM15 15l5 5",
  help: `${RING}M9.5 9.7a2.5 2.5 0 1 1 3.7 2.2c-.8.5-1.2.9-1.2 1.8M12 16.6v.1`,
};

export type IconName = keyof typeof PATHS;

/** A decorative icon. The control that contains it provides the accessible name. */
export function Icon({ name }: { name: IconName }) {
  return <svg className="nav-icon" width={20} height={20} viewBox="0 0 24 24" aria-hidden><path d={PATHS[name]} /></svg>;
}
