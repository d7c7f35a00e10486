import { createRootRoute, createRoute, createRouter, lazyRouteComponent, Outlet } from "@tanstack/react-router";

import { Shell } from "./parts/shell";
import { AccessPage } from "./pages/access";
import { AccountPage } from "./pages/account";
import { AccountMatchesPage } from "./pages/account-matches";
import { SharingPage } from "../shared/account/sharing";
import { AdminAccessPage } from "./pages/admin-access";
import { AlertsPage } from "./pages/alerts/alerts";
import { OidcPage } from "./pages/oidc/oidc";
import { TwoFactorPage } from "./pages/two-factor";
import { AliasesPage } from "./pages/aliases";
import { ApiTokensPage } from "./pages/api-tokens";
import { AppearancePage } from "./pages/appearance/appearance";
import { ArchiveRulesPage } from "./pages/archive/rules";
import { ArchiveSearchPage } from "./pages/archive/search";
import { VolumesPage } from "./pages/archive/volumes";
import { AuditPage, auditPageSearch } from "./pages/audit";
import { BackupPage } from "./pages/backup/backup";
import { CausesPage } from "./pages/causes";
import { CertificatePage } from "./pages/certificate";
import { CheckPage } from "./pages/check";
import { ClientCertificatesPage } from "./pages/client-certificates";
import { ClusterPage } from "./pages/cluster/cluster";
import { JobsPage } from "./pages/jobs";
import { ConfigurationPage } from "./pages/configuration/configuration";
import { ConnectionsPage } from "./pages/connections/connections";
import { ContactsPage } from "./pages/contacts";
import { DeliverabilityPage } from "./pages/deliverability/deliverability";
import { DevicesPage } from "./pages/devices/devices";
import { CollectionPage } from "./pages/collection";
import { DisclaimersPage } from "./pages/disclaimers";
import { DomainsPage } from "./pages/domains";
import { FailuresPage } from "./pages/failures";
import { FiguresPage } from "./pages/figures";
import { GroupActivityPage } from "./pages/group-activity";
import { AntivirusPage } from "./pages/antivirus";
import { ForwardingPage } from "./pages/forwarding";
import { JournalingPage } from "./pages/journaling";
import { MailFlowRulesPage } from "./pages/mail-flow-rules";
import { TlsPoliciesPage } from "./pages/tls-policies";
import { SenderListsPage } from "./pages/sender-lists";
import { GroupsPage, groupsPageSearch } from "./pages/groups";
import { JoinPage } from "./pages/join";
import { KeepingPage } from "./pages/keeping";
import { KeptPage } from "./pages/kept/kept";
import { KerberosPage } from "./pages/kerberos";
import { LeaversPage } from "./pages/leavers";
import { LogPage } from "./pages/log";
import { MailingListsPage } from "./pages/mailing-lists/mailing-lists";
import { MessageRemovalsPage } from "./pages/message-removals/page";
import { MessagesPage } from "./pages/messages";
import { MovingPage } from "./pages/moving/moving";
import { NetworksPage } from "./pages/networks";
import { NotFoundPage } from "./pages/not-found";
import { NewsgroupsPage } from "./pages/newsgroups";
import { NoticeLanguagesPage } from "./pages/notice-languages";
import { OutlookPage } from "./pages/outlook";
import { PublicFoldersPage } from "./pages/public-folders";
import { SpamFilterPage } from "./pages/spam-filter";
import { QuarantinePage } from "./pages/quarantine";
import { QueuePage } from "./pages/queue";
import { RecordsPage } from "./pages/records";
import { ResourcesPage } from "./pages/resources";
import { SendingPage } from "./pages/sending";
import { ServiceAccountsPage } from "./pages/service-accounts/service-accounts";
import { AddressBookPage, FilterPage, LimitsPage, PasswordsPage, RelayPage, SessionsPage, SettingsPage } from "./pages/settings";
import { PerformancePage } from "./pages/performance";
import { ServicesPage } from "./pages/services";
import { SetupPage } from "./pages/setup/setup";
import { SharedMailboxesPage } from "./pages/shared-mailboxes";
import { SignOnPage } from "./pages/sign-on";
import { OwnRulesPage } from "./pages/own-rules";
import { SourcePage } from "./pages/source";
import { SourcesPage } from "./pages/sources";
import { StartPage } from "./pages/start";
import { SupportPage } from "./pages/support";
import { DisksPage } from "./pages/disks";
import { UpdatesPage } from "./pages/updates";
import { UserPageForRole } from "./pages/users/help-desk-user";
import { ImportPage } from "./pages/users/import";
import { TemplatesPage } from "./pages/users/templates";
import { userPageSearch } from "./pages/users/user-page";
import { UsersPage } from "./pages/users/users";

const root = createRootRoute({ component: Outlet, notFoundComponent: NotFoundPage });

const shell = createRoute({ getParentRoute: () => root, id: "shell", component: Shell });

const inside = [
  createRoute({ getParentRoute: () => shell, path: "/", component: StartPage }),
  createRoute({ getParentRoute: () => shell, path: "/users", component: UsersPage }),
  createRoute({ getParentRoute: () => shell, path: "/users/$id", component: UserPageForRole, validateSearch: userPageSearch }),
  createRoute({ getParentRoute: () => shell, path: "/import", component: ImportPage }),
  createRoute({ getParentRoute: () => shell, path: "/templates", component: TemplatesPage }),
  createRoute({ getParentRoute: () => shell, path: "/groups", component: GroupsPage, validateSearch: groupsPageSearch }),
  createRoute({ getParentRoute: () => shell, path: "/aliases", component: AliasesPage }),
  createRoute({ getParentRoute: () => shell, path: "/contacts", component: ContactsPage }),
  createRoute({ getParentRoute: () => shell, path: "/resources", component: ResourcesPage }),
  createRoute({ getParentRoute: () => shell, path: "/mailing-lists", component: MailingListsPage }),
  createRoute({ getParentRoute: () => shell, path: "/shared-mailboxes", component: SharedMailboxesPage }),
  createRoute({ getParentRoute: () => shell, path: "/public-folders", component: PublicFoldersPage }),
  createRoute({ getParentRoute: () => shell, path: "/leavers", component: LeaversPage }),
  createRoute({ getParentRoute: () => shell, path: "/kept", component: KeptPage }),
  createRoute({ getParentRoute: () => shell, path: "/account-matches", component: AccountMatchesPage }),
  createRoute({ getParentRoute: () => shell, path: "/devices", component: DevicesPage }),
  createRoute({ getParentRoute: () => shell, path: "/outlook", component: OutlookPage }),
  createRoute({ getParentRoute: () => shell, path: "/keeping", component: KeepingPage }),
  createRoute({ getParentRoute: () => shell, path: "/sharing", component: SharingPage }),
  createRoute({ getParentRoute: () => shell, path: "/domains", component: DomainsPage }),
  createRoute({ getParentRoute: () => shell, path: "/check", component: CheckPage }),
  createRoute({ getParentRoute: () => shell, path: "/forwarding", component: ForwardingPage }),
  createRoute({ getParentRoute: () => shell, path: "/sources", component: SourcesPage }),
  createRoute({ getParentRoute: () => shell, path: "/membership", component: JoinPage }),
  createRoute({ getParentRoute: () => shell, path: "/kerberos", component: KerberosPage }),
  createRoute({ getParentRoute: () => shell, path: "/client-certificates", component: ClientCertificatesPage }),
  createRoute({ getParentRoute: () => shell, path: "/service-accounts", component: ServiceAccountsPage }),
  createRoute({ getParentRoute: () => shell, path: "/api-tokens", component: ApiTokensPage }),
  createRoute({ getParentRoute: () => shell, path: "/failures", component: FailuresPage }),
  createRoute({ getParentRoute: () => shell, path: "/causes", component: CausesPage }),
  createRoute({ getParentRoute: () => shell, path: "/access", component: AccessPage }),
  createRoute({ getParentRoute: () => shell, path: "/admin-access", component: AdminAccessPage }),
  createRoute({ getParentRoute: () => shell, path: "/quarantine", component: QuarantinePage }),
  createRoute({ getParentRoute: () => shell, path: "/queue", component: QueuePage }),
  createRoute({ getParentRoute: () => shell, path: "/deliverability", component: DeliverabilityPage }),
  createRoute({ getParentRoute: () => shell, path: "/archive", component: ArchiveSearchPage }),
  createRoute({ getParentRoute: () => shell, path: "/archive-rules", component: ArchiveRulesPage }),
  createRoute({ getParentRoute: () => shell, path: "/archive-volumes", component: VolumesPage }),
  createRoute({ getParentRoute: () => shell, path: "/figures", component: FiguresPage }),
  createRoute({ getParentRoute: () => shell, path: "/group-activity", component: GroupActivityPage }),
  createRoute({ getParentRoute: () => shell, path: "/filter", component: FilterPage }),
  createRoute({ getParentRoute: () => shell, path: "/sender-lists", component: SenderListsPage }),
  createRoute({ getParentRoute: () => shell, path: "/mail-flow-rules", component: MailFlowRulesPage }),
  createRoute({ getParentRoute: () => shell, path: "/tls-policies", component: TlsPoliciesPage }),
  createRoute({ getParentRoute: () => shell, path: "/journaling", component: JournalingPage }),
  createRoute({ getParentRoute: () => shell, path: "/spam-filter", component: SpamFilterPage }),
  createRoute({ getParentRoute: () => shell, path: "/antivirus", component: AntivirusPage }),
  createRoute({ getParentRoute: () => shell, path: "/messages", component: MessagesPage }),
  createRoute({ getParentRoute: () => shell, path: "/message-removals", component: MessageRemovalsPage }),
  createRoute({ getParentRoute: () => shell, path: "/networks", component: NetworksPage }),
  createRoute({ getParentRoute: () => shell, path: "/records", component: RecordsPage }),
  createRoute({ getParentRoute: () => shell, path: "/sending", component: SendingPage }),
  createRoute({ getParentRoute: () => shell, path: "/relay", component: RelayPage }),
  createRoute({ getParentRoute: () => shell, path: "/sorting", component: OwnRulesPage }),
  createRoute({ getParentRoute: () => shell, path: "/log", component: LogPage }),
  createRoute({ getParentRoute: () => shell, path: "/services", component: ServicesPage }),
  createRoute({ getParentRoute: () => shell, path: "/newsgroups", component: NewsgroupsPage }),
  createRoute({ getParentRoute: () => shell, path: "/support", component: SupportPage }),
  createRoute({ getParentRoute: () => shell, path: "/cluster", component: ClusterPage }),
  createRoute({ getParentRoute: () => shell, path: "/oidc", component: OidcPage }),
  createRoute({ getParentRoute: () => shell, path: "/two-factor", component: TwoFactorPage }),
  createRoute({ getParentRoute: () => shell, path: "/alerts", component: AlertsPage }),
  createRoute({ getParentRoute: () => shell, path: "/jobs", component: JobsPage }),
  createRoute({ getParentRoute: () => shell, path: "/connections", component: ConnectionsPage }),
  createRoute({ getParentRoute: () => shell, path: "/performance", component: PerformancePage }),
  createRoute({ getParentRoute: () => shell, path: "/disks", component: DisksPage }),
  createRoute({ getParentRoute: () => shell, path: "/updates", component: UpdatesPage }),
  createRoute({ getParentRoute: () => shell, path: "/backup", component: BackupPage }),
  createRoute({ getParentRoute: () => shell, path: "/configuration", component: ConfigurationPage }),
  createRoute({ getParentRoute: () => shell, path: "/settings", component: SettingsPage }),
  createRoute({ getParentRoute: () => shell, path: "/address-book", component: AddressBookPage }),
  createRoute({ getParentRoute: () => shell, path: "/moving", component: MovingPage }),
  createRoute({ getParentRoute: () => shell, path: "/limits", component: LimitsPage }),
  createRoute({ getParentRoute: () => shell, path: "/sessions", component: SessionsPage }),
  createRoute({ getParentRoute: () => shell, path: "/passwords", component: PasswordsPage }),
  createRoute({ getParentRoute: () => shell, path: "/appearance", component: AppearancePage }),
  createRoute({ getParentRoute: () => shell, path: "/collection", component: CollectionPage }),
  createRoute({ getParentRoute: () => shell, path: "/disclaimers", component: DisclaimersPage }),
  createRoute({ getParentRoute: () => shell, path: "/notice-languages", component: NoticeLanguagesPage }),
  createRoute({ getParentRoute: () => shell, path: "/certificate", component: CertificatePage }),
  createRoute({
    getParentRoute: () => shell,
    path: "/help/$",
    validateSearch: ({ q }: Record<string, unknown>): { q?: string } => (q === undefined ? {} : { q: String(q) }),
    component: lazyRouteComponent(() => import("./help/manual"), "ManualPage"),
  }),
  createRoute({ getParentRoute: () => shell, path: "/audit", component: AuditPage, validateSearch: auditPageSearch }),
  createRoute({ getParentRoute: () => shell, path: "/account", component: AccountPage }),
];

const outside = [
  createRoute({ getParentRoute: () => root, path: "/sign-on", component: SignOnPage }),
  createRoute({ getParentRoute: () => root, path: "/setup", component: SetupPage }),
  createRoute({ getParentRoute: () => root, path: "/source", component: SourcePage }),
];

// A node that is not set up yet gives this page at any address.
if (!/^\/admin(\/|$)/.test(location.pathname)) {
  history.replaceState(null, "", `/admin${location.pathname.replace("/index.html", "/")}${location.search}${location.hash}`);
}

export const router = createRouter({ basepath: "/admin", routeTree: root.addChildren([shell.addChildren(inside), ...outside]) });

declare module "@tanstack/react-router" {
  interface Register {
    router: typeof router;
  }
}
