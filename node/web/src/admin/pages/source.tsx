import { Anchor, Container, Stack, Text, Title } from "@mantine/core";
import { Link } from "@tanstack/react-router";

import { t } from "../../shared/language";
import { PublisherAddresses } from "../parts/publisher";

/** Shows the licence and the publisher's addresses. */
export function SourcePage() {
  return (
    <Container size="sm" py="xl">
      <Stack>
        <Title order={1} size="h2">{t("Source code")}</Title>
        <Text>
          {t("Posthouse is free software: you may use, study, share and change it under the GNU Affero General Public License, version 3 or later. It comes without any warranty.")}
        </Text>
        <Text>{t("Every user who accesses this node over the network is entitled to the source code of the running version.")}</Text>
        <PublisherAddresses />
        <Anchor component={Link} to="/">{t("Back")}</Anchor>
      </Stack>
    </Container>
  );
}
