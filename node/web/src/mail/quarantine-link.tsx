import "./more-styles";
import "../shared/style.css";

import { Alert, Button, Container, Group, Text } from "@mantine/core";
import { useHash } from "@mantine/hooks";
import { useMutation, useQuery } from "@tanstack/react-query";

import { api } from "../shared/api/client";
import { t } from "../shared/language";
import { Loaded, ProblemAlert } from "../shared/parts/feedback";
import { Page } from "../shared/parts/page";
import { HeldContent } from "../shared/parts/quarantine";

/** The target of a link in a digest. Opening it changes nothing, because link scanners open every link. */
export default function QuarantineLinkPage() {
  const [hash] = useHash({ getInitialValueInEffect: false });
  return <Container component="main" size="sm" py="xl"><LinkedMessage key={hash} token={hash.slice(1)} /></Container>;
}

function LinkedMessage({ token }: { token: string }) {
  const body = { token };
  const preview = useQuery({ queryKey: ["quarantine-link", token], queryFn: () => api("post", "/quarantine-link/preview", { body }), staleTime: "static", retry: false });
  const release = useMutation({ mutationFn: () => api("post", "/quarantine-link/release", { body }) });
  return (
    <Page title={t("Quarantine")} about={t("Release this message only if you expect it and trust its sender.")}>
      <Loaded query={preview}>
        {(found) => (
          <>
            <Text fw={600} dir="auto" className="wrap">{found.message.subject}</Text>
            <ProblemAlert error={release.error} />
            {release.isSuccess
              ? <Alert color="green" variant="light">{t("The message was released and is being delivered.")}</Alert>
              : <Group><Button loading={release.isPending} onClick={() => release.mutate()}>{t("Release|quarantine")}</Button></Group>}
            <HeldContent held={found.message} preview={found} />
          </>
        )}
      </Loaded>
    </Page>
  );
}
