import { Button, Text } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { useState } from "react";

import { api } from "../api/client";
import { t } from "../language";
import { Confirm } from "../parts/feedback";

/** For a lost device, or a browser that was left open. */
export function SignOutEverywhere({ signedOff }: { signedOff: () => unknown }) {
  const [asking, setAsking] = useState(false);
  const end = useMutation({
    mutationFn: () => api("post", "/session/sign-out"),
    onSuccess: signedOff,
  });
  return (
    <>
      <Button variant="default" onClick={() => setAsking(true)}>{t("Sign off everywhere")}</Button>
      <Confirm opened={asking} title={t("Sign off everywhere?")} action={t("Sign off everywhere")} busy={end.isPending} error={end.error}
        onConfirm={() => end.mutate()} onClose={() => setAsking(false)}>
        <Text>{t("All your sessions end: in all browsers, this one too, and in all mail programs. Programs that know a password sign on again by themselves.")}</Text>
      </Confirm>
    </>
  );
}
