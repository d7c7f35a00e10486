import { Anchor } from "@mantine/core";
import { Link, useNavigate } from "@tanstack/react-router";

import { AccountPage as Account } from "../../shared/account/account";
import { ColleagueCalendars } from "../../shared/account/colleague-calendars";
import { Rooms } from "../../shared/account/rooms";
import { t } from "../../shared/language";
import { Calendars } from "../../shared/parts/sharing/calendars";
import { OWN } from "../../shared/parts/sharing/home";
import { useSessionChange } from "../../shared/session";

export function AccountPage() {
  const change = useSessionChange();
  const navigate = useNavigate();
  return (
    <Account signedOff={() => { change(null); return navigate({ to: "/sign-on" }); }}
      about={<><Anchor component={Link} to="/sorting">{t("Mail rules and out of office")}</Anchor> · <Anchor component={Link} to="/sharing">{t("Sharing and delegates")}</Anchor></>}>
      <Calendars home={OWN} />
      <ColleagueCalendars />
      <Rooms />
    </Account>
  );
}
