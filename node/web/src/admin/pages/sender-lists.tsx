import type { ReactElement } from "react";

import { api } from "../../shared/api/client";
import { t } from "../../shared/language";
import { Page } from "../../shared/parts/page";
import { Senders } from "../../shared/parts/senders";
import { useRights } from "../../shared/session";

export function SenderListsPage(): ReactElement {
  return (
    <Page title={t("Allow and block lists")} about={t("These lists take precedence over mail flow rules and the spam score.")}>
      <Senders of="all" readOnly={!useRights().full} load={() => api("get", "/senders")} save={(body, base) => api("put", "/senders", { body, base })}
        text={t("These lists apply to all users. Each domain and each user also has separate lists.")} />
    </Page>
  );
}
