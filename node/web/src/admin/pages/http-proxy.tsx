// The proxy for the server's outgoing HTTP and HTTPS requests.

import { Button, Group, NumberInput, PasswordInput, Stack, Text, Textarea, TextInput, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { useBase } from "../../shared/api/base";
import { api, type Schemas } from "../../shared/api/client";
import { t } from "../../shared/language";
import { Editor } from "../../shared/parts/editor";
import { fieldError, Loaded } from "../../shared/parts/feedback";
import { useRights } from "../../shared/session";

type Proxy = Schemas["HttpProxyView"];

const KEY = ["http-proxy"];

export function HttpProxySection(): ReactElement {
  const proxy = useQuery({ queryKey: KEY, queryFn: () => api("get", "/http-proxy") });
  const mayChange = useRights().full;
  const [isEditing, setIsEditing] = useState(false);
  return (
    <Stack gap="xs">
      <Group justify="space-between">
        <Title order={2} size="h4">{t("HTTP proxy")}</Title>
        {mayChange && proxy.data && <Button variant="default" onClick={() => setIsEditing(true)}>{t("Configure the proxy")}</Button>}
      </Group>
      <Loaded query={proxy}>
        {(stored) => (
          <>
            <Text size="sm">
              {stored.host === ""
                ? t("The nodes send HTTP and HTTPS requests directly, for example for certificates, updates and virus signatures.")
                : t("The nodes send HTTP and HTTPS requests through {host} on port {port}.", { host: stored.host, port: String(stored.port) })}
            </Text>
            {isEditing && <ProxyEditor stored={stored} close={() => setIsEditing(false)} />}
          </>
        )}
      </Loaded>
    </Stack>
  );
}

function ProxyEditor({ stored, close }: { stored: Proxy; close: () => void }): ReactElement {
  const base = useBase(stored);
  const queries = useQueryClient();
  const [proxy, setProxy] = useState({ ...stored, password: "" });
  const change = (fields: Partial<typeof proxy>): void => setProxy({ ...proxy, ...fields });
  const save = useMutation({
    mutationFn: () => api("put", "/http-proxy", { body: proxy, base }),
    onSuccess: (saved) => {
      queries.setQueryData(KEY, saved);
      close();
    },
  });
  return (
    <Editor title={t("HTTP proxy")} opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()}>
      <Stack>
        <TextInput label={t("Host name")} description={t("Leave the field empty to use no proxy.")} value={proxy.host} error={fieldError(save.error, "host")}
          onChange={(event) => change({ host: event.currentTarget.value })} autoCapitalize="none" spellCheck={false} data-autofocus />
        <NumberInput label={t("Port")} value={proxy.port || ""} min={1} max={65535} allowDecimal={false} hideControls onChange={(port) => change({ port: Number(port) })} />
        <TextInput label={t("Username")} value={proxy.user} error={fieldError(save.error, "user")} autoComplete="off"
          onChange={(event) => change({ user: event.currentTarget.value })} autoCapitalize="none" spellCheck={false} />
        <PasswordInput label={t("Password")} description={stored.user && t("Leave the field empty to keep the stored password.")} value={proxy.password}
          error={fieldError(save.error, "password")} autoComplete="new-password" onChange={(event) => change({ password: event.currentTarget.value })} />
        <Textarea label={t("Networks that bypass the proxy")} description={t("Separate the networks with commas.")} value={proxy.bypass_networks} autosize minRows={2}
          error={fieldError(save.error, "bypass_networks")} onChange={(event) => change({ bypass_networks: event.currentTarget.value })} spellCheck={false} />
      </Stack>
    </Editor>
  );
}
