import { Button, Stack, Text, TextInput, Title } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { type FormEvent, useState } from "react";

import { request } from "../../../shared/api/client";
import type { SetupCode, SetupState } from "../../../shared/api/setup";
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
        <Title order={1} size="h2">Set up this node</Title>
        <Text>This node is not configured yet. Enter the one-time code shown on its console. Only one browser can run the setup wizard.</Text>
        <TextInput label="Setup code" value={code} onChange={(e) => setCode(e.currentTarget.value)} autoFocus required withAsterisk={false}
          autoComplete="one-time-code" autoCapitalize="none" spellCheck={false} classNames={{ input: "code" }} />
        {Boolean(state.wait_seconds) && <Text size="sm" c="dimmed">An incorrect code was entered. You can try again in {state.wait_seconds} seconds.</Text>}
        <ProblemAlert error={open.error} />
        <div><Button type="submit" loading={open.isPending}>Start setup</Button></div>
      </Stack>
    </form>
  );
}
