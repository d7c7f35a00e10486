import { Alert, Button, Group, PasswordInput, Stack, Switch, Text } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { when } from "../../../shared/format";
import { fieldError, ProblemAlert } from "../../../shared/parts/feedback";
import { LeaverMail } from "../../parts/leaver";
import { PasswordStrength } from "../../../shared/parts/password";
import { Credentials } from "./credentials";

type User = Schemas["UserView"];

export function NewPassword(props: { password: string; set: (text: string) => void; name: string; error: unknown }) {
  return (
    <div>
      <PasswordInput label="Password" value={props.password} onChange={(e) => props.set(e.currentTarget.value)} autoComplete="new-password"
        error={fieldError(props.error, "password")} />
      <PasswordStrength password={props.password} name={props.name} />
    </div>
  );
}

/** State, password and lock-out: each takes effect at once. */
export function SignOn({ user }: { user: User }) {
  const queries = useQueryClient();
  const [password, setPassword] = useState("");
  const at = { id: user.id };
  const again = () => queries.invalidateQueries();
  const state = useMutation({
    mutationFn: (enabled: boolean) => api("put", "/users/{id}/state", { at, body: { enabled } }),
    onSuccess: again,
  });
  const set = useMutation({
    mutationFn: () => api("put", "/users/{id}/password", { at, body: { password, must_change: user.must_change_password } }),
    onSuccess: () => setPassword(""),
  });
  const ask = useMutation({
    mutationFn: (must_change: boolean) => api("put", "/users/{id}/must-change-password", { at, body: { must_change } }),
    onSuccess: again,
  });
  const unlock = useMutation({ mutationFn: () => api("post", "/users/{id}/unlock", { at }) });
  const signOut = useMutation({ mutationFn: () => api("post", "/users/{id}/sign-out", { at }) });
  return (
    <Stack>
      <Switch label="May sign on" checked={user.enabled} disabled={state.isPending}
        onChange={(e) => state.mutate(e.currentTarget.checked)} />
      {!user.enabled && <Text size="sm" c="dimmed">Disabled because: {user.disabled_because}</Text>}
      <ProblemAlert error={state.error} />
      <LeaverMail of={{ user: user.id }} />
      {user.mapped ? (
        <Text size="sm">The password lives in the external directory. Names: {[...user.login_names, ...user.principals].join(", ") || "—"}</Text>
      ) : (
        <Stack gap="xs">
          <NewPassword password={password} set={setPassword} name={user.name} error={set.error} />
          <Group>
            <Button variant="default" onClick={() => set.mutate()} loading={set.isPending} disabled={password === ""}>Set the password</Button>
          </Group>
          {set.isSuccess && <Alert color="green" role="status">The password is set.</Alert>}
          {user.has_password && (
            <Switch label="Must choose a new password at the next sign-on" description="The pages ask for it; mail programs are refused until then." checked={user.must_change_password}
              disabled={ask.isPending} onChange={(e) => ask.mutate(e.currentTarget.checked)} />
          )}
          <ProblemAlert error={set.error ?? ask.error} />
        </Stack>
      )}
      <Group>
        <Button variant="default" loading={unlock.isPending} onClick={() => unlock.mutate()}>End a lock-out</Button>
        <Button variant="default" loading={signOut.isPending} onClick={() => signOut.mutate()}>Sign off everywhere</Button>
      </Group>
      {unlock.isSuccess && <Text size="sm" role="status">The account is not locked out.</Text>}
      {signOut.isSuccess && <Text size="sm" role="status">All sessions of the user have ended, on the pages and in mail programs.</Text>}
      <ProblemAlert error={unlock.error ?? signOut.error} />
      <Credentials user={user} />
      <Text size="sm" c="dimmed">Created {when(user.created)}, changed {when(user.changed)}</Text>
    </Stack>
  );
}
