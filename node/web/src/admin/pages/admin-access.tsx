import { Alert, Button, Code, Group, Paper, Stack, Text, Textarea, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type FormEvent, useState } from "react";

import { useBase } from "../../shared/api/base";
import { api, type Schemas } from "../../shared/api/client";
import { lines } from "../../shared/format";
import { t } from "../../shared/language";
import { Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { useUnsavedWarning } from "../../shared/parts/form";
import { Page } from "../../shared/parts/page";
import { useRights, useSession } from "../../shared/session";
import { WithElements } from "../parts/with-elements";

const SETTING = "admin.networks";

export function AdminAccessPage() {
  const settings = useQuery({ queryKey: ["settings"], queryFn: () => api("get", "/settings") });
  return (
    <Page title={t("Admin access")} about={t("Restrict the admin console and the admin API to your own networks. Webmail, mail clients and users’ own settings remain available from anywhere.")}>
      <Loaded query={settings}>
        {(all) => <NetworksForm setting={all.find((one) => one.name === SETTING)} />}
      </Loaded>
      <Stack gap="xs" maw={640}>
        <Title order={2} size="h4">{t("If you are locked out")}</Title>
        <Text size="sm">
          <WithElements text={t("On an appliance, select {entry} at the appliance console. On other installations, run this command on any node:")}
            elements={{ entry: <i lang="en">Reset the admin networks</i> }} />
        </Text>
        <Code block className="pre">posthouse setting reset {SETTING}</Code>
      </Stack>
    </Page>
  );
}

function NetworksForm({ setting }: { setting?: Schemas["SettingView"] }) {
  const stored = lines(String(setting?.value ?? ""));
  const queries = useQueryClient();
  const readOnly = !useRights().full;
  const address = useSession().data?.address ?? "";
  const [draft, setDraft] = useState<string>();
  const text = draft ?? stored.join("\n");
  const networks = lines(text);
  const changed = networks.join() !== stored.join();
  const base = useBase(setting, { listedBy: "name", isEdited: draft !== undefined });
  useUnsavedWarning(changed);
  const save = useMutation({
    mutationFn: () => api("put", "/settings/{name}", { at: { name: SETTING }, body: { value: networks.join(", ") }, base }),
    onSuccess: async () => {
      await queries.invalidateQueries();
      setDraft(undefined);
    },
  });
  const edit = (next: string) => {
    save.reset();
    setDraft(next);
  };
  const submit = (event: FormEvent) => {
    event.preventDefault();
    save.mutate();
  };
  return (
    <Paper component="form" onSubmit={submit} withBorder p="md" maw={640}>
      <Stack>
        <Title order={2} size="h4">{stored.length === 0 ? t("Administration is allowed from all networks") : t("Administration is restricted to these networks")}</Title>
        <Textarea id={SETTING} label={t("Allowed networks")} value={text} onChange={(e) => edit(e.currentTarget.value)} readOnly={readOnly} autosize minRows={3} autoCapitalize="none" spellCheck={false}
          description={t("One per line, such as 10.0.0.0/8, 2001:db8::/32 or the network group @office. Leave empty to allow all networks.")} />
        <Group gap="sm">
          <Text size="sm" className="wrap">{t("Your IP address is {address}.", { address })}</Text>
          {!readOnly && <Button size="xs" variant="default" disabled={networks.includes(address)} onClick={() => edit([...networks, address].join("\n"))}>{t("Add my IP address")}</Button>}
        </Group>
        <Text size="sm" c="dimmed">{t("From other networks, administrators have only the rights of ordinary users. A change applies immediately on all nodes, including to open sessions.")}</Text>
        <Text size="sm" c="dimmed">{t("In the listed networks, administrators need no second factor. Do not list the address of a NAT gateway or proxy that hides its clients.")}</Text>
        <ProblemAlert error={save.error} />
        {save.isSuccess && <Alert color="green" variant="light" role="status" title={t("The networks were saved")} />}
        {!readOnly && <Group><Button type="submit" disabled={!changed} loading={save.isPending}>{t("Save")}</Button></Group>}
      </Stack>
    </Paper>
  );
}
