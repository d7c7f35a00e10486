import type { ReactElement } from "react";

import { t } from "../../shared/language";
import { tinted } from "../groupware/parts";
import { prefer, usePreferences } from "../preferences";

export function SideBySideSwitch(): ReactElement {
  const { sideBySide } = usePreferences();
  return (
    <div className="gw-folders" style={tinted("var(--mantine-primary-color-filled)")}>
      <label className="gw-folder">
        <input
          type="checkbox"
          checked={sideBySide}
          onChange={({ target }) => void prefer({ sideBySide: target.checked })}
        />
        {t("People side by side")}
      </label>
    </div>
  );
}
