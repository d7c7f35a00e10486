//! The table of built-in texts.

macro_rules! texts {
    ($($name:ident $key:literal: $english:literal, $german:literal;)*) => {
        /// A text of the server's own messages.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Text {
            $($name,)*
        }

        impl Text {
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The key in translation files. It must never change.
            pub const fn key(self) -> &'static str {
                match self { $(Self::$name => $key,)* }
            }

            pub const fn english(self) -> &'static str {
                match self { $(Self::$name => $english,)* }
            }

            const fn german(self) -> &'static str {
                match self { $(Self::$name => $german,)* }
            }
        }
    };
}

impl Text {
    pub(super) fn built_in(self, language: &str) -> Option<&'static str> {
        match language {
            "en" => Some(self.english()),
            "de" => Some(self.german()),
            _ => None,
        }
    }
}

// Each row has the name, the key, the English text and the German text.
texts! {
    DsnGreeting "dsn.greeting": "This is the mail server {host}.", "Hier ist der Mailserver {host}.";
    DsnFailedSubject "dsn.failed.subject":
        "Undeliverable: mail delivery report", "Unzustellbar: Zustellbericht";
    DsnFailed "dsn.failed.text":
        "Your message could not be delivered to:",
        "Ihre Nachricht konnte an diese Empfänger nicht zugestellt werden:";
    DsnDelayedSubject "dsn.delayed.subject":
        "Delayed: mail delivery report", "Verzögert: Zustellbericht";
    DsnDelayed "dsn.delayed.text":
        "Delivery is delayed. You do not need to resend your message. The server will keep trying \
         to deliver it to:",
        "Die Zustellung verzögert sich. Sie müssen Ihre Nachricht nicht erneut senden. Der Server \
         versucht weiterhin, sie an diese Empfänger zuzustellen:";
    DsnRetryUntil "dsn.delayed.until":
        "Delivery will be retried until {date}.", "Die Zustellung wird bis {date} weiter versucht.";
    DsnRelayedSubject "dsn.relayed.subject":
        "Relayed: mail delivery report", "Übergeben: Zustellbericht";
    DsnRelayed "dsn.relayed.text":
        "Your message was relayed to a server that does not send delivery notifications. The \
         recipients are:",
        "Ihre Nachricht wurde an einen Server übergeben, der keine Zustellbestätigungen sendet. \
         Die Empfänger sind:";
    DsnDeliveredSubject "dsn.delivered.subject":
        "Delivered: mail delivery report", "Zugestellt: Zustellbericht";
    DsnDelivered "dsn.delivered.text":
        "Your message was delivered to:", "Ihre Nachricht wurde an diese Empfänger zugestellt:";

    BirthdayTitle "calendar.birthday": "{name}’s birthday", "{name}: Geburtstag";
    AnniversaryTitle "calendar.anniversary": "{name}’s anniversary", "{name}: Jahrestag";

    MdnDisplayedSubject "mdn.displayed.subject": "Read: {subject}", "Gelesen: {subject}";
    MdnDisplayed "mdn.displayed.text":
        "Your message to {recipient} has been displayed.\n\nSubject: {subject}",
        "Ihre Nachricht an {recipient} wurde angezeigt.\n\nBetreff: {subject}";
    MdnProcessedSubject "mdn.processed.subject": "Processed: {subject}", "Verarbeitet: {subject}";
    MdnProcessed "mdn.processed.text":
        "Your message to {recipient} has been processed or deleted. It may not have been read.\n\n\
         Subject: {subject}",
        "Ihre Nachricht an {recipient} wurde verarbeitet oder gelöscht. Sie wurde möglicherweise \
         nicht gelesen.\n\nBetreff: {subject}";

    CopiedSharesSubject "copied_shares.subject":
        "Shares of your subfolders have changed", "Freigaben Ihrer Unterordner wurden geändert";
    CopiedShares "copied_shares.text":
        "Until now, a subfolder stayed shared after you had stopped sharing its parent folder. \
         These shares may have been left over, so they now give no more access than the parent \
         folder:\n\n{shares}\n\n\
         If you had chosen one of them, share that folder again.",
        "Bisher blieb ein Unterordner freigegeben, nachdem Sie die Freigabe des übergeordneten \
         Ordners beendet hatten. Diese Freigaben könnten übrig geblieben sein und gewähren daher \
         nicht mehr Zugriff als der übergeordnete Ordner:\n\n{shares}\n\n\
         Falls Sie eine davon selbst gewählt hatten, geben Sie den Ordner erneut frei.";

    QuotaSubject "quota.subject": "Your mailbox is almost full", "Ihr Postfach ist fast voll";
    Quota "quota.text":
        "Your mailbox is {percent}% full ({usage}). When it is full, you cannot receive mail.\n\n\
         Delete messages that you no longer need and empty the Trash and Junk folders, or ask your \
         administrator for a larger quota.",
        "Ihr Postfach ist zu {percent} % belegt ({usage}). Wenn es voll ist, können Sie keine \
         E-Mails mehr empfangen.\n\n\
         Löschen Sie Nachrichten, die Sie nicht mehr benötigen, und leeren Sie den Papierkorb und \
         den Spam-Ordner, oder bitten Sie Ihren Administrator um ein größeres Kontingent.";
    QuotaSize "quota.size": "{used} of {limit} MiB", "{used} von {limit} MiB";
    QuotaItems "quota.items": "{used} of {limit} items", "{used} von {limit} Elementen";

    NotPermittedSubject "scheduled.not_permitted.subject":
        "A scheduled message was not sent", "Eine geplante Nachricht wurde nicht gesendet";
    RecipientChanged "scheduled.recipient_changed.text":
        "Your scheduled message was not sent to any recipient. At the scheduled time you were no \
         longer allowed to write to one of its addresses, or that address led to other people.\n\n\
         The message is back in your Drafts folder. Check its recipients, then send it again.",
        "Ihre geplante Nachricht wurde an keinen Empfänger gesendet. Zum geplanten Zeitpunkt \
         durften Sie an eine der Adressen nicht mehr schreiben, oder die Adresse führte zu anderen \
         Personen.\n\n\
         Die Nachricht liegt wieder im Ordner „Entwürfe“. Prüfen Sie die Empfänger, und senden Sie \
         sie erneut.";
    NotPermitted "scheduled.not_permitted.text":
        "Your scheduled message was not sent to any recipient. At the scheduled time your account \
         was disabled or locked for sending, or you were no longer allowed to use the sender \
         address.\n\n\
         The message is back in your Drafts folder. Contact your administrator, then send it again.",
        "Ihre geplante Nachricht wurde an keinen Empfänger gesendet. Zum geplanten Zeitpunkt war \
         Ihr Konto deaktiviert oder für den Versand gesperrt, oder Sie durften die \
         Absenderadresse nicht mehr verwenden.\n\n\
         Die Nachricht liegt wieder im Ordner „Entwürfe“. Wenden Sie sich an Ihren \
         Administrator und senden Sie die Nachricht danach erneut.";
    ScheduledCancelled "scheduled.cancelled.text":
        "An administrator cancelled your scheduled message. It was not sent to any recipient.",
        "Ein Administrator hat den Versand Ihrer geplanten Nachricht abgebrochen. Sie wurde an \
         keinen Empfänger gesendet.";
    CancelledByColleague "scheduled.cancelled_by_colleague.text":
        "{name} cancelled your scheduled message. It was not sent to any recipient. It is now a \
         draft in the mailbox of the sender address.",
        "{name} hat den Versand Ihrer geplanten Nachricht abgebrochen. Sie wurde an keinen \
         Empfänger gesendet. Sie liegt jetzt als Entwurf im Postfach der Absenderadresse.";
    NotRestoredSubject "scheduled.not_restored.subject":
        "A scheduled message may not have been sent",
        "Eine geplante Nachricht wurde möglicherweise nicht gesendet";
    NotRestored "scheduled.not_restored.text":
        "The server was restored from a backup that was made before your scheduled message was \
         due. The server cannot tell whether the message was sent, and does not send it again.\n\n\
         The message is still in your Sent folder. Send it again if the recipients have not \
         received it.",
        "Der Server wurde aus einer Sicherung wiederhergestellt, die vor dem Sendezeitpunkt Ihrer \
         geplanten Nachricht erstellt wurde. Der Server kann nicht feststellen, ob die Nachricht \
         gesendet wurde, und sendet sie nicht erneut.\n\n\
         Die Nachricht liegt weiterhin im Ordner „Gesendet“. Senden Sie sie erneut, falls die \
         Empfänger sie nicht erhalten haben.";
    LabelSubject "label.subject": "Subject", "Betreff";
    LabelScheduledFor "label.scheduled_for": "Scheduled for", "Geplant für";
    LabelSender "label.sender": "Sender", "Absender";
    LabelRecipient "label.recipient": "Recipient", "Empfänger";

    RulesSubject "rules.subject":
        "Your mail rules could not be applied", "Ihre Regeln konnten nicht angewendet werden";
    RulesFailed "rules.failed":
        "Your mail rules failed with the following error, so incoming messages stay in your Inbox:",
        "Ihre Regeln sind mit dem folgenden Fehler fehlgeschlagen. Eingehende Nachrichten bleiben \
         daher im Posteingang:";
    RuleActionsFailed "rules.actions_failed":
        "Some actions of your mail rules could not be carried out. A message that cannot be filed \
         or forwarded stays in your mailbox. The errors were:",
        "Einige Aktionen Ihrer Regeln konnten nicht ausgeführt werden. Eine Nachricht, die nicht \
         abgelegt oder weitergeleitet werden kann, bleibt in Ihrem Postfach. Die Fehler waren:";
    RulesAdvice "rules.advice":
        "Open your rules in the webmail settings, or in the client that you use to edit them, \
         correct them and save them again.",
        "Öffnen Sie Ihre Regeln in den Webmail-Einstellungen oder in dem Programm, mit dem Sie sie \
         bearbeiten, korrigieren Sie sie und speichern Sie sie erneut.";

    DigestSubjectOne "digest.subject.one":
        "1 new message in the quarantine", "1 neue Nachricht in der Quarantäne";
    DigestSubject "digest.subject.other":
        "{count} new messages in the quarantine", "{count} neue Nachrichten in der Quarantäne";
    DigestIntro "digest.intro":
        "The following mail was held in the quarantine and not delivered to you.\n\
         If you do not want it, you do not need to do anything.",
        "Die folgenden E-Mails wurden in der Quarantäne zurückgehalten und Ihnen nicht \
         zugestellt.\nWenn Sie sie nicht erhalten möchten, müssen Sie nichts tun.";
    DigestMessage "digest.message":
        "From: {sender}\nSubject: {subject}\nReceived: {received}\nReason: {reason}\n\
         Kept until: {expires}",
        "Von: {sender}\nBetreff: {subject}\nEmpfangen: {received}\nGrund: {reason}\n\
         Aufbewahrt bis: {expires}";
    DigestRelease "digest.release": "Preview or release: {url}", "Ansehen oder freigeben: {url}";
    DigestAskAdministrator "digest.ask_administrator":
        "If you need this message, ask your administrator to release it.",
        "Wenn Sie diese Nachricht benötigen, bitten Sie Ihren Administrator, sie freizugeben.";
    DigestExternal "digest.external":
        "This copy is for {address}. You can release it in the admin console.",
        "Diese Kopie ist für {address} bestimmt. Sie können sie in der Verwaltung freigeben.";
    DigestTruncated "digest.truncated":
        "Only the newest {count} messages are listed.",
        "Nur die neuesten {count} Nachrichten sind aufgeführt.";
    DigestAll "digest.all": "All held mail: {url}", "Alle zurückgehaltenen E-Mails: {url}";
    SummarySubject "digest.summary.subject":
        "Quarantine summary: {count} newly held", "Quarantäneübersicht: {count} neu zurückgehalten";
    SummaryIntro "digest.summary.intro":
        "The following mail was held in the quarantine and not delivered.\n\
         You can release or delete it in the admin console: {url}",
        "Die folgenden E-Mails wurden in der Quarantäne zurückgehalten und nicht zugestellt.\n\
         Sie können sie in der Verwaltung freigeben oder löschen: {url}";
    SummaryRecipient "digest.summary.recipient": "To: {address}", "An: {address}";

    PeriodHour "limit.period.hour": "an hour", "einer Stunde";
    PeriodDay "limit.period.day": "a day", "eines Tages";
    LimitReachedSubject "limit.reached.subject":
        "{name} has reached the external recipient limit",
        "{name} hat das Limit für externe Empfänger erreicht";
    LimitReached "limit.reached.text":
        "{name} has sent mail to {count} external recipients within {period} and cannot send to \
         more until that period ends.\n\n\
         If this is not intended bulk mail, such as a newsletter, the password may be compromised. \
         Set a new password and end the account's sessions.\n\
         If the mail is legitimate, an administrator can raise smtp.external_recipients_hourly or \
         smtp.external_recipients_daily.",
        "{name} hat innerhalb {period} E-Mails an {count} externe Empfänger gesendet und kann bis \
         zum Ende dieses Zeitraums an keine weiteren senden.\n\n\
         Wenn dies kein beabsichtigter Massenversand wie etwa ein Newsletter ist, ist das Passwort \
         möglicherweise kompromittiert. Legen Sie ein neues Passwort fest und beenden Sie die \
         Sitzungen des Kontos.\n\
         Wenn der Versand berechtigt ist, kann ein Administrator smtp.external_recipients_hourly \
         oder smtp.external_recipients_daily erhöhen.";
    ReplyLimitSubject "limit.replies.subject":
        "Automatic replies of {name} have reached their limit",
        "Die automatischen Antworten von {name} haben ihr Limit erreicht";
    ReplyLimit "limit.replies.text":
        "The mailbox of {name} has sent {count} automatic replies to external recipients within \
         {period}. Until that period ends, further messages are delivered without a reply.\n\n\
         Check whether another system answers each reply with a new message.",
        "Das Postfach von {name} hat innerhalb {period} {count} automatische Antworten an externe \
         Empfänger gesendet. Bis zum Ende dieses Zeitraums werden weitere Nachrichten ohne Antwort \
         zugestellt.\n\n\
         Prüfen Sie, ob ein anderes System jede Antwort mit einer neuen Nachricht beantwortet.";
    ForwardLimitSubject "limit.forwarding.subject":
        "Mail rules of {name} have reached the external forwarding limit",
        "Die Regeln von {name} haben das Limit für externe Weiterleitungen erreicht";
    ForwardLimit "limit.forwarding.text":
        "The mail rules of {name} have forwarded {count} messages to external recipients within \
         {period}. Until that period ends, further messages stay in the mailbox and are not \
         forwarded.\n\n\
         If the mail is legitimate, an administrator can raise smtp.external_recipients_hourly or \
         smtp.external_recipients_daily.",
        "Die Regeln von {name} haben innerhalb {period} {count} Nachrichten an externe Empfänger \
         weitergeleitet. Bis zum Ende dieses Zeitraums bleiben weitere Nachrichten im Postfach und \
         werden nicht weitergeleitet.\n\n\
         Wenn der Versand berechtigt ist, kann ein Administrator smtp.external_recipients_hourly \
         oder smtp.external_recipients_daily erhöhen.";
    NewForwardSubject "forward.new.subject":
        "A new rule forwards the mail of {name} to an external address",
        "Eine neue Regel leitet E-Mails von {name} an eine externe Adresse weiter";
    NewForward "forward.new.text":
        "A new mail rule of {name} can forward mail to:\n\n{addresses}\n\n\
         If the owner of the mailbox did not add it, somebody else is using the account. An \
         administrator should then secure the account at once.",
        "Eine neue Regel von {name} kann E-Mails weiterleiten an:\n\n{addresses}\n\n\
         Falls der Inhaber des Postfachs sie nicht angelegt hat, verwendet jemand anderes das \
         Konto. Ein Administrator sollte das Konto dann sofort absichern.";
    OldForwardsSubject "forward.old.subject":
        "Check where your mail is forwarded", "Prüfen Sie, wohin Ihre E-Mails weitergeleitet werden";
    OldForwards "forward.old.text":
        "Your mail rules can forward mail to:\n\n{addresses}\n\n\
         Until now, the server did not record who wrote a rule. If a delegate added one of these \
         forwards, it continues after that delegate has lost access. Remove any that you do not \
         want.",
        "Ihre Regeln können E-Mails weiterleiten an:\n\n{addresses}\n\n\
         Bisher hat der Server nicht festgehalten, wer eine Regel angelegt hat. Falls ein \
         Stellvertreter eine dieser Weiterleitungen eingerichtet hat, bleibt sie auch nach dem Ende \
         seines Zugriffs bestehen. Entfernen Sie alle, die Sie nicht wünschen.";
    ComputedAddresses "forward.new.computed":
        "addresses that a Sieve script computes", "Adressen, die ein Sieve-Skript berechnet";
    LockedSubject "limit.locked.subject":
        "{name} is locked for sending to external recipients",
        "{name} ist für den Versand an externe Empfänger gesperrt";
    Locked "limit.locked.text":
        "{name} tried to send mail to {count} external recipients within {period}. The account is \
         now locked for sending to external recipients. It can still receive mail and send to \
         internal recipients.\n\n\
         The password is probably compromised. An administrator should set a new password, end the \
         account's sessions, check the queue and the account's mail rules, and then unlock the \
         account: posthouse user unlock {name}",
        "{name} hat versucht, innerhalb {period} E-Mails an {count} externe Empfänger zu senden. \
         Das Konto ist jetzt für den Versand an externe Empfänger gesperrt. Es kann weiterhin \
         E-Mails empfangen und an interne Empfänger senden.\n\n\
         Das Passwort ist wahrscheinlich kompromittiert. Ein Administrator sollte ein neues \
         Passwort festlegen, die Sitzungen des Kontos beenden, die Warteschlange und die Regeln \
         des Kontos prüfen und das Konto dann entsperren: posthouse user unlock {name}";

    PasswordResetSubject "security.reset.subject":
        "The password of {name} has been reset", "Das Passwort von {name} wurde zurückgesetzt";
    PasswordReset "security.reset.text":
        "{by} has given {name} a new password. Whoever knows it can open the mailbox.\n\n\
         If the user did not ask for this, an administrator should secure the account.",
        "{by} hat für {name} ein neues Passwort vergeben. Wer es kennt, kann das Postfach \
         öffnen.\n\n\
         Falls der Benutzer nicht darum gebeten hat, sollte ein Administrator das Konto absichern.";
    LastingAccessSubject "security.lasting_access.subject":
        "Check who still has access to the mail of {name}",
        "Prüfen Sie, wer noch Zugriff auf die E-Mails von {name} hat";
    LastingAccess "security.lasting_access.text":
        "The password of {name} has been reset. These settings remain in effect:\n\n\
         External forwards, Bcc and Reply-To addresses: {forwards}\n\
         Delegates: {delegates}\n\
         Shares: {shares}\n\
         Published calendars: {calendars}\n\n\
         An asterisk stands for addresses that a script computes, or that could not be checked. If \
         the user does not recognise an entry, an administrator should secure the account.",
        "Das Passwort von {name} wurde zurückgesetzt. Diese Einstellungen gelten weiterhin:\n\n\
         Externe Weiterleitungen, Bcc- und Antwortadressen: {forwards}\n\
         Stellvertreter: {delegates}\n\
         Freigaben: {shares}\n\
         Veröffentlichte Kalender: {calendars}\n\n\
         Ein Sternchen steht für Adressen, die ein Skript berechnet oder die nicht geprüft werden \
         konnten. Falls der Benutzer einen Eintrag nicht kennt, sollte ein Administrator das Konto \
         absichern.";
    FirstFactorSubject "security.first_factor.subject":
        "{name} has set up two-factor authentication",
        "{name} hat die Zwei-Faktor-Authentifizierung eingerichtet";
    FirstFactor "security.first_factor.text":
        "{name} has set up a second factor from the IP address {address}, and can now use \
         administrative rights from there.\n\n\
         If somebody else did this with a stolen password, secure the account.",
        "{name} hat von der IP-Adresse {address} aus einen zweiten Faktor eingerichtet und kann \
         nun von dort aus Administratorrechte nutzen.\n\n\
         Falls jemand anderes dies mit einem gestohlenen Passwort getan hat, sichern Sie das Konto \
         ab.";

    ListHelpSubject "list.help.subject": "Help for {list}", "Hilfe zu {list}";
    ListHelp "list.help.text":
        "To post to the mailing list, write to {list}.\n\
         To subscribe, send any message to {subscribe}.\n\
         To unsubscribe, send any message to {unsubscribe}.\n\
         To reach the moderators, write to {owner}.",
        "Beiträge für die Mailingliste senden Sie an {list}.\n\
         Zum Anmelden senden Sie eine beliebige Nachricht an {subscribe}.\n\
         Zum Abmelden senden Sie eine beliebige Nachricht an {unsubscribe}.\n\
         Die Moderatoren erreichen Sie unter {owner}.";
    ListConfirmSubject "list.confirm.subject":
        "Confirm your request for {list}", "Bestätigen Sie Ihre Anfrage für {list}";
    ListConfirmSubscribe "list.confirm.subscribe":
        "Someone has asked to subscribe {address} to the mailing list {list}.\n\n\
         To confirm, reply with \"Yes\" or open this link within three days:\n{url}\n\n\
         If you did not make this request, ignore this message.",
        "Jemand möchte {address} bei der Mailingliste {list} anmelden.\n\n\
         Zur Bestätigung antworten Sie innerhalb von drei Tagen mit „Ja“ oder öffnen \
         diesen Link:\n{url}\n\n\
         Wenn die Anfrage nicht von Ihnen stammt, ignorieren Sie diese Nachricht.";
    ListConfirmUnsubscribe "list.confirm.unsubscribe":
        "Someone has asked to unsubscribe {address} from the mailing list {list}.\n\n\
         To confirm, reply to this message or open this link within three days:\n{url}\n\n\
         If you did not make this request, ignore this message.",
        "Jemand möchte {address} von der Mailingliste {list} abmelden.\n\n\
         Zur Bestätigung antworten Sie innerhalb von drei Tagen auf diese Nachricht oder öffnen \
         diesen Link:\n{url}\n\n\
         Wenn die Anfrage nicht von Ihnen stammt, ignorieren Sie diese Nachricht.";
    ListWelcomeSubject "list.welcome.subject": "Welcome to {list}", "Willkommen bei {list}";
    ListWelcome "list.welcome.text":
        "You are now subscribed to the mailing list {list}.\n\
         To unsubscribe, send any message to {unsubscribe}.\n\n{welcome}",
        "Sie sind jetzt bei der Mailingliste {list} angemeldet.\n\
         Zum Abmelden senden Sie eine beliebige Nachricht an {unsubscribe}.\n\n{welcome}";
    ListRequestSubject "list.request.subject":
        "Your message to {list}", "Ihre Nachricht an {list}";
    ListJoinPending "list.request.subscription_pending":
        "Your subscription to {list} awaits the approval of a moderator.",
        "Ihre Anmeldung bei {list} wartet auf die Freigabe durch einen Moderator.";
    ListJoinRejected "list.request.subscription_rejected":
        "A moderator has rejected your subscription to {list}.",
        "Ein Moderator hat Ihre Anmeldung bei {list} abgelehnt.";
    ListPostPending "list.request.post_pending":
        "Your post to {list} awaits the approval of a moderator.\n\nSubject: {subject}",
        "Ihr Beitrag für {list} wartet auf die Freigabe durch einen Moderator.\n\n\
         Betreff: {subject}";
    ListPostRejected "list.request.post_rejected":
        "A moderator has rejected your post to {list}.\n\nSubject: {subject}",
        "Ein Moderator hat Ihren Beitrag für {list} abgelehnt.\n\nBetreff: {subject}";
    ListApprovalSubject "list.approval.subject":
        "Approval required for {list}", "Freigabe für {list} erforderlich";
    ListAdmit "list.approval.subscription":
        "{address} wants to subscribe to {list}.\n\n\
         To approve the subscription, reply with \"Yes\".\n\
         To reject it, send any message to {reject}\nYou can also decide here: {url}",
        "{address} möchte sich bei {list} anmelden.\n\n\
         Zum Freigeben der Anmeldung antworten Sie mit „Ja“.\n\
         Zum Ablehnen senden Sie eine beliebige Nachricht an {reject}\n\
         Sie können auch hier entscheiden: {url}";
    ListModerate "list.approval.post":
        "A post from {address} to {list} awaits your decision.\n\n\
         To approve the post, reply with \"Yes\".\n\
         To reject it, send any message to {reject}\nYou can also read it and decide here: {url}\n\n\
         From: {address}\nSubject: {subject}\n\n{text}",
        "Ein Beitrag von {address} für {list} wartet auf Ihre Entscheidung.\n\n\
         Zum Freigeben des Beitrags antworten Sie mit „Ja“.\n\
         Zum Ablehnen senden Sie eine beliebige Nachricht an {reject}\n\
         Sie können ihn auch hier lesen und entscheiden: {url}\n\n\
         Von: {address}\nBetreff: {subject}\n\n{text}";
    ListAttachment "list.approval.attachment": "Attachment: {name}", "Anhang: {name}";
    ListUndecided "list.approval.undecided":
        "The reply from {address} is not a clear approval, so the request for {list} is still open.\n\n\
         To approve it, reply with \"Yes\".\n\
         To reject it, send any message to {reject}\nYou can also decide here: {url}",
        "Die Antwort von {address} ist keine eindeutige Freigabe. Die Anfrage für {list} ist \
         daher noch offen.\n\nZum Freigeben antworten Sie mit „Ja“.\n\
         Zum Ablehnen senden Sie eine beliebige Nachricht an {reject}\n\
         Sie können auch hier entscheiden: {url}";
    ListMoreHeld "list.approval.more":
        "More posts to {list} are held, but the daily limit on requests is reached. An \
         administrator can approve or reject them in the admin console.",
        "Weitere Beiträge für {list} werden zurückgehalten, aber das Tageslimit für Anfragen ist \
         erreicht. Ein Administrator kann sie in der Verwaltung freigeben oder ablehnen.";
    ListUnverified "list.approval.unverified":
        "{address} (not authenticated, may be forged)",
        "{address} (nicht authentifiziert, möglicherweise gefälscht)";
    LeaverReply "leaver.reply":
        "{name} does not read this mailbox at present.",
        "{name} liest dieses Postfach zurzeit nicht.";
    LeaverReplyWithManager "leaver.reply.manager":
        "{name} does not read this mailbox at present. Please contact {manager} \
         ({manager_address}).",
        "{name} liest dieses Postfach zurzeit nicht. Bitte wenden Sie sich an {manager} \
         ({manager_address}).";
    ListMemberSubject "list.member.subject":
        "Member report for {list}", "Mitgliederbericht für {list}";
    ListJoined "list.member.subscribed":
        "{address} has subscribed to {list}.", "{address} hat sich bei {list} angemeldet.";
    ListLeft "list.member.unsubscribed":
        "{address} has unsubscribed from {list}.", "{address} hat sich von {list} abgemeldet.";
    ListBounced "list.member.bounced":
        "A post to {list} could not be delivered to {address} (status {status}).",
        "Ein Beitrag für {list} konnte nicht an {address} zugestellt werden (Status {status}).";
    ListSuspended "list.member.suspended":
        "{address} no longer receives posts to {list}, because mail to this address has bounced on \
         three days (last status {status}). An administrator can resume the subscription.",
        "{address} erhält keine Beiträge für {list} mehr, weil E-Mails an diese Adresse an drei \
         Tagen unzustellbar waren (letzter Status {status}). Ein Administrator kann die Anmeldung \
         wieder aktivieren.";
}
