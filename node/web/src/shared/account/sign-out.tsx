import { Button, Text } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { useState } from "react";

import { api } from "../api/client";
import { t } from "../language";
import { Confirm } from "../parts/feedback";
import { removeWorker } from "../worker";

export interface Leaving {
  /** Leads to the sign-on of the program that shows the page. */
  signedOff: () => unknown;
  /** Saves what can be saved, and says what would be lost all the same. */
  loss?: () => Promise<string | undefined>;
}

/** For a lost device, or a browser that was left open. */
export function SignOutEverywhere({ signedOff, loss }: Leaving) {
  const [asking, setAsking] = useState(false);
  const end = useMutation({
    mutationFn: () => api("post", "/session/sign-out"),
    onSuccess: () => removeWorker().then(signedOff),
  });
  const look = useMutation({ mutationFn: async () => loss?.(), networkMode: "always" });
  return (
    <>
      <Button variant="default" onClick={() => { setAsking(true); look.mutate(); }}>{t("Sign out everywhere")}</Button>
      <Confirm opened={asking} title={t("Sign out everywhere?")} action={t("Sign out everywhere")} busy={look.isPending || end.isPending} error={end.error}
        onConfirm={() => end.mutate()} onClose={() => setAsking(false)}>
        <Text>{t("This ends your sessions in all browsers, including this one, and in all mail clients. Clients with a saved password sign in again automatically.")}</Text>
        {look.data && <Text fw={700} role="alert">{look.data}</Text>}
      </Confirm>
    </>
  );
}
