import { Button, Stack, Text, TextInput, Title } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { type FormEvent, useState } from "react";

import { request } from "../../../shared/api/client";
import type { SetupCode, SetupState } from "../../../shared/api/setup";
import { t } from "../../../shared/language";
import { ProblemAlert } from "../../../shared/parts/feedback";

/** Asks for the code that only the console shows: who has it stands in front of the machine. */
export function CodeStep({ state, onOpened }: { state: SetupState; onOpened: () => void }) {
  const [code, setCode] = useState("");
  const open = useMutation({
    mutationFn: () => request<void>("post", "/setup/code", { code: code.trim() } satisfies SetupCode),
    onSuccess: onOpened,
    onError: () => setCode(""),
  });
  const submit = (event: FormEvent) => {
    event.preventDefault();
    open.mutate();
  };
  return (
    <form onSubmit={submit}>
      <Stack>
        <Title order={1} size="h2">{t("Set up this node")}</Title>
        <Text>{t("This node is not configured yet. Enter the one-time code shown on its console. Only one browser can run the setup wizard.")}</Text>
        <TextInput label={t("Setup code")} value={code} onChange={(e) => setCode(e.currentTarget.value)} autoFocus required withAsterisk={false}
          autoComplete="one-time-code" autoCapitalize="none" spellCheck={false} classNames={{ input: "code" }} />
        {Boolean(state.wait_seconds) && <Text size="sm" c="dimmed">{t("An incorrect code was entered. You can try again in {n} seconds.", { n: state.wait_seconds ?? 0 })}</Text>}
        <ProblemAlert error={open.error} />
        <div><Button type="submit" loading={open.isPending}>{t("Start setup")}</Button></div>
      </Stack>
    </form>
  );
}
