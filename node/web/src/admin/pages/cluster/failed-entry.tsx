// A log entry at which replicas have stopped, and the action that skips it.

import { Alert, Text } from "@mantine/core";
import type { ReactElement } from "react";

import type { Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { useRights } from "../../../shared/session";
import { OrderButton } from "../../parts/order";

const DOMAIN_GROUP = 0;

export function FailedEntryAlert({ entry }: { entry: Schemas["FailedLogEntry"] }): ReactElement {
  const { group, index, kind } = entry;
  const rights = useRights();
  const title = group === DOMAIN_GROUP ? t("A replica of the configuration database has stopped") : t("A replica of store {store} has stopped", { store: group });
  const action = t("Skip log entry {index}", { index: String(index) });
  return (
    <Alert color="red" variant="light" title={title}>
      <Text size="sm">
        {t("Log entry {index} ({kind}) cannot be applied because of an internal error. Skipping it discards this one change on all replicas.", { index: String(index), kind })}
      </Text>
      {rights.full && <OrderButton label={action} title={action} order={{ kind: "skip_entry", group, index }} button={{ mt: "sm" }} />}
    </Alert>
  );
}
