//! Reads a mailbox's rules, its out-of-office reply and its delegates.

use posthouse_ews_types::{
    common::is_html_reply,
    xml::{Element, ElementExt, Xml, m, t},
};
use posthouse_exchange::message::html_to_text;
use posthouse_import::{
    ImportProblem, SourceError,
    settings::{MailboxSettings, ReplyText, SourceDelegate, SourceReply},
};

use crate::{
    addresses::Addresses,
    client::EwsClient,
    rules::add_rules,
    soap::{CallError, flag, shape, time},
};

pub(crate) struct SettingsReader<'a> {
    pub client: &'a mut EwsClient,
    pub addresses: &'a mut Addresses,
    pub settings: MailboxSettings,
}

impl SettingsReader<'_> {
    pub(crate) async fn read(mut self, owner: &[String]) -> Result<MailboxSettings, SourceError> {
        let address = self.client.mailbox.clone();
        let request = m("GetInboxRules").with(m("MailboxSmtpAddress").text(&address));
        if let Some(mut response) = self.get("the rules", request).await? {
            self.addresses.rewrite(self.client, &mut response).await?;
            add_rules(&response, owner, &mut self.settings);
        }
        let request =
            m("GetUserOofSettingsRequest").with(t("Mailbox").with(t("Address").text(&address)));
        if let Some(response) = self.get(REPLY, request).await? {
            add_reply(&response, &mut self.settings);
        }
        let request = m("GetDelegate")
            // Microsoft documents `ViewPrivateItems` only in responses with the permissions.
            .attribute("IncludePermissions", true)
            .with(m("Mailbox").with(t("EmailAddress").text(&address)));
        if let Some(response) = self.get("the delegates", request).await? {
            add_delegates(&response, &self.client.user, &mut self.settings);
        }
        self.report_archive().await?;
        Ok(self.settings)
    }

    /// A mailbox without an archive has no such folder.
    async fn report_archive(&mut self) -> Result<(), SourceError> {
        let request = m("GetFolder")
            .with(shape("FolderShape", "IdOnly", "", Vec::new()))
            .with(m("FolderIds").with(self.client.distinguished("archivemsgfolderroot")));
        match self.client.call(request).await {
            Ok(_) => {
                let reason = "it is not read: export it to a PST file, and migrate that file";
                self.settings.notes.push(ImportProblem::new("the archive mailbox", reason));
            }
            Err(CallError::Source(error)) => return Err(error),
            Err(_) => {}
        }
        Ok(())
    }

    /// Returns the response for one setting, or reports why there is none.
    async fn get(&mut self, subject: &str, request: Xml) -> Result<Option<Element>, SourceError> {
        let reason = match self.client.call(request).await {
            Ok(response) => return Ok(Some(response)),
            Err(CallError::Source(error)) => return Err(error),
            Err(error) if self.client.impersonates => format!("reading failed: {error}"),
            Err(error) => format!(
                "reading failed: {error}. Give {} the role ApplicationImpersonation",
                self.client.user
            ),
        };
        self.settings.problems.push(ImportProblem::new(subject, reason));
        Ok(None)
    }
}

const REPLY: &str = "the out-of-office reply";

fn reply_text(settings: &Element, name: &str) -> ReplyText {
    let message = settings.child_named(name).and_then(|reply| reply.text_of("Message"));
    let message = message.unwrap_or_default().replace('\u{feff}', "");
    if !is_html_reply(&message) {
        return ReplyText { plain: message, html: None };
    }
    let plain = html_to_text(&message).trim().to_owned();
    ReplyText { html: (!plain.is_empty()).then_some(message), plain }
}

pub(crate) fn add_reply(response: &Element, settings: &mut MailboxSettings) {
    let Some(element) = response.child_named("OofSettings") else { return };
    let state = element.text_of("OofState").unwrap_or_default();
    let period = element.child_named("Duration").filter(|_| state == "Scheduled");
    let bound = |name| period.and_then(|period| time(period, name));
    // The organisation can allow less than the user has chosen.
    let audiences = [element.text_of("ExternalAudience"), response.text_of("AllowExternalOof")];
    let has_audience = |name| audiences.iter().flatten().any(|one| one == name);
    let external = Some(reply_text(element, "ExternalReply"));
    let external = external.filter(|text| !text.plain.is_empty() && !has_audience("None"));
    let is_enabled = matches!(state.as_str(), "Enabled" | "Scheduled");
    if has_audience("Known") && external.is_some() {
        let reason =
            "external senders no longer receive it, because it cannot be limited to contacts";
        settings.notes.push(ImportProblem::new(REPLY, reason));
    }
    settings.out_of_office = Some(SourceReply {
        is_enabled,
        period: (bound("StartTime"), bound("EndTime")),
        subject: String::new(),
        internal: reply_text(element, "InternalReply"),
        external: external.filter(|_| !has_audience("Known")),
    });
}

pub(crate) fn add_delegates(
    response: &Element,
    service_account: &str,
    settings: &mut MailboxSettings,
) {
    let mut all = Vec::new();
    for message in response.list("ResponseMessages") {
        let user = message.child_named("DelegateUser");
        let address =
            user.and_then(|user| user.child_named("UserId")?.text_of("PrimarySmtpAddress"));
        let (Some(user), Some(name)) = (user, address) else {
            let reason = "it was skipped, because EWS does not name a group or a deleted account";
            match message.text_of("ResponseCode").as_deref() {
                Some("ErrorDelegateNoUser" | "NoError") => {
                    settings.notes.push(ImportProblem::new("a delegate", reason))
                }
                _ => {
                    let reason = message.text_of("MessageText").unwrap_or_default();
                    settings.problems.push(ImportProblem::new("a delegate", reason));
                }
            }
            continue;
        };
        if name.eq_ignore_ascii_case(service_account) {
            continue;
        }
        if flag(user, "ReceiveCopiesOfMeetingMessages") == Some(false) {
            let reason = "the delegate now also receives copies of meeting messages";
            settings.notes.push(ImportProblem::new(format!("the delegate {name}"), reason));
        }
        all.push(SourceDelegate {
            name,
            sees_private: flag(user, "ViewPrivateItems") == Some(true),
        });
    }
    if !all.is_empty()
        && response.text_of("DeliverMeetingRequests").as_deref() == Some("DelegatesOnly")
    {
        let reason = "meeting requests now also go to the owner of the mailbox";
        settings.notes.push(ImportProblem::new("the delegates", reason));
    }
    settings.delegates = Some(all);
}
