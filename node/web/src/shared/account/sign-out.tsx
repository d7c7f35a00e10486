import { Button, Text } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { useState } from "react";

import { api } from "../api/client";
import { Confirm } from "../parts/feedback";
import { useSessionChange } from "../session";

/** For a lost device, or a browser that was left open. */
export function SignOutEverywhere() {
  const [asking, setAsking] = useState(false);
  const change = useSessionChange();
  const navigate = useNavigate();
  const end = useMutation({
    mutationFn: () => api("post", "/session/sign-out"),
    onSuccess: async () => {
      change(null);
      await navigate({ to: "/sign-on" });
    },
  });
  return (
    <>
      <Button variant="default" onClick={() => setAsking(true)}>Sign off everywhere</Button>
      <Confirm opened={asking} title="Sign off everywhere?" action="Sign off everywhere" busy={end.isPending} error={end.error}
        onConfirm={() => end.mutate()} onClose={() => setAsking(false)}>
        <Text>All your sessions end: in all browsers, this one too, and in all mail programs. Programs that know a password sign on again by themselves.</Text>
      </Confirm>
    </>
  );
}
