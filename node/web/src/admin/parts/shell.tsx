import { AppShell, Burger, Center, Group, Loader, Menu, Text, UnstyledButton } from "@mantine/core";
import { useDisclosure } from "@mantine/hooks";
import { Link, Navigate, Outlet, useLocation, useNavigate } from "@tanstack/react-router";
import { useQuery, useQueryClient } from "@tanstack/react-query";
import { useEffect } from "react";

import { useActivity } from "../../shared/activity";
import TwoFactorReminder from "../../shared/account/two-factor-reminder";
import { api, request } from "../../shared/api/client";
import type { SetupState } from "../../shared/api/setup";
import { t } from "../../shared/language";
import { useSession, useSessionChange } from "../../shared/session";
import { ProblemAlert } from "../../shared/parts/feedback";
import { Footer } from "../../shared/parts/footer";
import { useIsPhone } from "../../shared/parts/listing";
import { removeWorker } from "../../shared/worker";
import { isWithin } from "../areas";
import { helpUrl } from "../help/topics";
import { QuickFind } from "../search/quick-find";
import { SettingsHere } from "../settings/here";
import { Icon } from "./icon";
import { LanguageMenu } from "./language-menu";
import { NavTree } from "./nav-tree";
import { OutsideNetworksBanner } from "./outside-networks";
import { SecondFactorBanner } from "./second-factor-banner";
import { ReadOnlyBanner } from "./read-only";
import { StandbyBanner } from "./standby-banner";

export function Brand() {
  return (
    <Group gap="xs" wrap="nowrap">
      <img src="/icon.svg" width={28} height={28} alt="" />
      <Text fw={700} size="lg">Posthouse</Text>
    </Group>
  );
}

/** What surrounds every page of somebody who is signed on. Sends everybody else to the right place. */
export function Shell() {
  const session = useSession();
  const setup = useQuery({
    queryKey: ["setup"],
    queryFn: () => request<SetupState>("get", "/setup"),
    enabled: session.data === null || session.isError,
    retry: false,
  });
  if (setup.data && setup.data.stage !== "done") return <Navigate to="/setup" />;
  if (session.data) return <Frame />;
  if (session.data === null && (setup.data || setup.isError)) return <Navigate to="/sign-on" />;
  if (session.isError && (setup.data || setup.isError)) {
    return <Center h="100vh"><div><ProblemAlert error={session.error} /></div></Center>;
  }
  return <Center h="100vh" role="status" aria-label={t("Loading")}><Loader /></Center>;
}

function Frame() {
  const [opened, { toggle, close }] = useDisclosure(false);
  const here = useLocation().pathname;
  useEffect(close, [here, close]);
  const isPhone = useIsPhone();
  const queries = useQueryClient();
  useActivity(useSession().data?.idle_seconds, () => queries.setQueryData(["session"], null));
  return (
    <AppShell
      header={{ height: 56 }}
      navbar={{ width: 230, breakpoint: "sm", collapsed: { mobile: !opened } }}
      padding="md"
    >
      <a className="skip" href="#main">{t("Skip to main content")}</a>
      <AppShell.Header px="md">
        <Group h="100%" justify="space-between" gap="xs" wrap="nowrap">
          <Group gap="sm" wrap="nowrap">
            <Burger opened={opened} onClick={toggle} hiddenFrom="sm" size="sm" aria-label={t("Menu")} aria-expanded={opened} />
            <Brand />
          </Group>
          <Group gap={4} wrap="nowrap" miw={0}>
            <QuickFind />
            {!isWithin("/help", here) && <HelpLink here={here} />}
            <Me />
          </Group>
        </Group>
      </AppShell.Header>
      {/* On a phone, the closed menu is only moved off the screen, where the keyboard would still reach it. */}
      <AppShell.Navbar aria-label={t("Main menu")} inert={isPhone && !opened}>
        <NavTree here={here} onNavigate={close} />
      </AppShell.Navbar>
      <AppShell.Main id="main" tabIndex={-1}>
        <StandbyBanner />
        <ReadOnlyBanner />
        <OutsideNetworksBanner />
        <SecondFactorBanner />
        <Outlet />
        <SettingsHere path={here} />
        <Footer />
      </AppShell.Main>
      <TwoFactorReminder />
    </AppShell>
  );
}

/** Opens the manual in a new tab, so that it can be read beside a half-filled form. */
function HelpLink({ here }: { here: string }) {
  return (
    <UnstyledButton component="a" className="header-tool" href={helpUrl(here)} target="_blank" aria-label={t("Help")}>
      <Icon name="help" />
      <Text span size="sm" visibleFrom="sm">{t("Help")}</Text>
    </UnstyledButton>
  );
}

function Me() {
  const session = useSession().data;
  const change = useSessionChange();
  const navigate = useNavigate();
  const signOff = async () => {
    try {
      await api("delete", "/session");
    } finally {
      await removeWorker();
      change(null);
      await navigate({ to: "/sign-on" });
    }
  };
  return (
    <Menu position="bottom-end" withInitialFocusPlaceholder={false}>
      <Menu.Target>
        <UnstyledButton className="header-tool" aria-label={`${t("Your account")}: ${session?.display_name || session?.name}`}>
          <Icon name="user" />
          <Text fw={600} size="sm" truncate maw={200} visibleFrom="sm">{session?.display_name || session?.name}</Text>
        </UnstyledButton>
      </Menu.Target>
      <Menu.Dropdown>
        <Menu.Label>{session?.mail}</Menu.Label>
        <Menu.Item component={Link} to="/account">{t("Your account")}</Menu.Item>
        <Menu.Item component={Link} to="/sorting">{t("Mail rules and out of office")}</Menu.Item>
        {session?.id && <><Menu.Divider /><LanguageMenu userId={session.id} /></>}
        <Menu.Divider />
        <Menu.Item onClick={signOff}>{t("Sign out")}</Menu.Item>
      </Menu.Dropdown>
    </Menu>
  );
}
