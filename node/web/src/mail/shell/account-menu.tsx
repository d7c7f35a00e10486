// The menu behind the user's picture. It is not part of the first screen.
import { Menu } from "@mantine/core";

import { appearance } from "../../shared/appearance";
import { t } from "../../shared/language";
import { start } from "../../shared/start";
import { prefer, preferences } from "../preferences";
import { linkTo } from "./address";
import { showMenuOf } from "./popup";
import { signOff } from "./sign-off";

export function showAccountMenu(button: HTMLElement, showKeys: () => void): void {
  const { display_name: name, mail, rights } = start.session!;
  const { scheme } = preferences();
  const isDark =
    scheme === "auto" ? matchMedia("(prefers-color-scheme: dark)").matches : scheme === "dark";
  const items = (
    <>
      <Menu.Label>
        <b dir="auto">{name}</b>
        <br />
        {mail}
      </Menu.Label>
      <Menu.Item component="a" {...linkTo("/settings/account")}>
        {t("Your account")}
      </Menu.Item>
      <Menu.Item onClick={() => void prefer({ scheme: isDark ? "light" : "dark" })}>
        {isDark ? t("Light theme") : t("Dark theme")}
      </Menu.Item>
      <Menu.Item onClick={showKeys}>{t("Keyboard shortcuts")}</Menu.Item>
      {rights !== "none" && (
        <Menu.Item component="a" href="/admin">
          {t("Admin console")}
        </Menu.Item>
      )}
      {appearance().links?.map(({ label, url }) => (
        <Menu.Item key={label + url} component="a" href={url} target="_blank" rel="noreferrer">
          {label}
        </Menu.Item>
      ))}
      <Menu.Divider />
      <Menu.Item onClick={() => void signOff()}>{t("Sign out")}</Menu.Item>
    </>
  );
  showMenuOf(button, items, { position: "bottom-end", width: 260 });
}
