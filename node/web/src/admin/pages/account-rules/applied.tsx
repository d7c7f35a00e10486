// Which rule, exception or default has set each value of a user. The buttons take effect immediately.

import { Button, Stack, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { type ReactElement, type ReactNode, useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { Confirm, Loaded } from "../../../shared/parts/feedback";
import { type Column, Listing } from "../../../shared/parts/listing";
import { useChange } from "../../../shared/parts/sharing/home";
import { useRights } from "../../../shared/session";
import { useHasSeveralSites } from "../sites/site-select";
import { describeOrigin, describeSetting, VALUE_LABELS } from "./model";

type Setting = Schemas["ExplainedSetting"];
type Value = Schemas["RuleValue"];

const COLUMNS: Column<Setting>[] = [
  { title: t("Setting"), cell: (row) => VALUE_LABELS[row.effective.value] },
  { title: t("Current value"), cell: (row) => describeSetting(row.effective) },
  { title: t("Set by"), cell: describeOrigin },
];

export function AppliedRules({ id }: { id: string }): ReactElement {
  const at = { id };
  const { full } = useRights();
  const hasSeveralSites = useHasSeveralSites();
  const query = useQuery({
    queryKey: ["users", id, "applied-rules"],
    queryFn: () => api("get", "/users/{id}/applied-rules", { at }),
    staleTime: 0,
  });
  const [dropping, setDropping] = useState<Value>();
  const [exempting, setExempting] = useState<Value>();
  const action = ({ origin, effective: { value } }: Setting): ReactNode => {
    const setting = VALUE_LABELS[value];
    if (origin === "exception") {
      return (
        <Button
          size="compact-sm"
          variant="default"
          aria-label={t("Remove the exception: {setting}", { setting })}
          onClick={() => setDropping(value)}
        >
          {t("Remove the exception")}
        </Button>
      );
    }
    // The exception for the site is the user's own site.
    return (
      origin === "rule" &&
      value !== "site" && (
        <Button
          size="compact-sm"
          variant="default"
          aria-label={t("Exempt the user: {setting}", { setting })}
          onClick={() => setExempting(value)}
        >
          {t("Exempt the user")}
        </Button>
      )
    );
  };
  return (
    <Loaded query={query}>
      {({ settings }) => (
        <Stack>
          <Text size="sm" c="dimmed">
            {t(
              "An exception is a value that was set for this user, or an exemption from the rules. It stays when the rules or the user’s entry change.",
            )}
          </Text>
          <Listing
            label={t("Account rules")}
            rows={settings.filter((row) => hasSeveralSites || row.effective.value !== "site")}
            rowKey={(row) => row.effective.value}
            columns={full ? [...COLUMNS, { title: t("Actions"), cell: action }] : COLUMNS}
          />
          {exempting && <Exempt id={id} value={exempting} close={() => setExempting(undefined)} />}
          {dropping && (
            <DropException id={id} value={dropping} close={() => setDropping(undefined)} />
          )}
        </Stack>
      )}
    </Loaded>
  );
}

interface QuestionProps {
  id: string;
  value: Value;
  close: () => void;
}

function Exempt({ id, value, close }: QuestionProps): ReactElement {
  const exempt = useChange(
    () => api("put", "/users/{id}/exceptions/{value}", { at: { id, value } }),
    close,
  );
  return (
    <Confirm
      opened
      title={t("Exempt the user: {setting}", { setting: VALUE_LABELS[value] })}
      action={t("Exempt the user")}
      busy={exempt.isPending}
      error={exempt.error}
      onConfirm={() => exempt.mutate()}
      onClose={close}
    >
      <Text>
        {t("The rules no longer set this value for the user.")}
        {value === "retention" &&
          ` ${t("Mail that is older than the default periods will be deleted.")}`}
      </Text>
    </Confirm>
  );
}

function DropException({ id, value, close }: QuestionProps): ReactElement {
  const drop = useChange(
    () => api("delete", "/users/{id}/exceptions/{value}", { at: { id, value } }),
    close,
  );
  return (
    <Confirm
      opened
      title={t("Remove the exception: {setting}", { setting: VALUE_LABELS[value] })}
      action={t("Remove the exception")}
      busy={drop.isPending}
      error={drop.error}
      onConfirm={() => drop.mutate()}
      onClose={close}
    >
      <Text>
        {t("The user’s own value is discarded. The rules or the default apply again.")}
        {value === "retention" && ` ${t("Mail that is older than their periods will be deleted.")}`}
      </Text>
    </Confirm>
  );
}
