// The configuration as one file: export, comparison and application, the pinned file, and history.

import { Button, Group, Text } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { api, request } from "../../../shared/api/client";
import { saveText } from "../../../shared/format";
import { t } from "../../../shared/language";
import { ProblemAlert } from "../../../shared/parts/feedback";
import { Page } from "../../../shared/parts/page";
import { useRights } from "../../../shared/session";
import { Panel } from "../dashboard/panel";
import { ChooseFile } from "./choose-file";
import { History } from "./history";
import { Pin } from "./pin";
import { PlanDialog } from "./plan-dialog";
import type { Target } from "./requests";

const DOWNLOADS = {
  "posthouse.toml": async (): Promise<string> => (await api("get", "/config")).text,
  "posthouse.schema.json": async (): Promise<string> =>
    `${JSON.stringify(await request("get", "/config/schema"), null, 2)}\n`,
};

function Export(): ReactElement {
  const mayExport = useRights().full;
  const download = useMutation({
    mutationFn: async (name: keyof typeof DOWNLOADS) => saveText(name, await DOWNLOADS[name]()),
  });
  const button = (name: keyof typeof DOWNLOADS, label: string): ReactElement => (
    <Button
      variant="default"
      loading={download.isPending && download.variables === name}
      onClick={() => download.mutate(name)}
    >
      {label}
    </Button>
  );
  return (
    <Panel title={t("Export the configuration")}>
      <Text size="sm">
        {t(
          "The TOML file contains no secrets, defaults or mail, and does not replace a backup. With the JSON Schema, an editor can complete and check it.",
        )}
      </Text>
      {!mayExport && (
        <Text size="sm">
          {t("Only full administrators can export it, and see the history and the pinned file.")}
        </Text>
      )}
      <Group>
        {mayExport && button("posthouse.toml", t("Download the configuration"))}
        {button("posthouse.schema.json", t("Download the JSON Schema"))}
      </Group>
      <ProblemAlert error={download.error} />
    </Panel>
  );
}

export function ConfigurationPage(): ReactElement {
  const mayChange = useRights().full;
  const [target, setTarget] = useState<Target>();
  return (
    <Page
      title={t("Configuration")}
      about={t("All domains, accounts, rules and settings as one file, and how they have changed.")}
    >
      <Export />
      <Panel title={mayChange ? t("Compare or apply a file") : t("Compare a file")}>
        <Text size="sm">
          {t("Choosing a file changes nothing. It shows the errors or the differences.")}
        </Text>
        <ChooseFile
          label={t("Choose a configuration file")}
          onChosen={({ name, text }) => setTarget({ name, text })}
        />
      </Panel>
      {mayChange && <Pin onReview={setTarget} />}
      {mayChange && <History onRestore={setTarget} />}
      {target && <PlanDialog target={target} close={() => setTarget(undefined)} />}
    </Page>
  );
}
